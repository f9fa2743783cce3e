/** The calls of the simulation's clients. */
import type { System } from '@troupe/actors';
import type { ProcessWorld } from '@troupe/sim';
import type { Workflows } from '@troupe/workflow';
import type { Observer } from './observer.ts';

export interface Application {
  readonly system: System;
  readonly workflows: Workflows;
}

export type World = ProcessWorld<Record<string, Application>, Observer>;

const RETRY_TICKS = 500;

/** Makes a call in a random process. Resolves with undefined if it fails. */
function attempt<T>(
  world: World,
  label: string,
  request: (application: Application) => Promise<T>,
): Promise<{ value: T } | undefined> {
  const process = world.pick('process', world.observed.deployment.processes);
  return world.call(process, request, { label, timeout: 2_000 }).then(
    (value) => ({ value: value as T }),
    () => undefined,
  );
}

/** Makes a client's call, and counts it if it succeeds. Resolves with whether it did. */
export async function operate(
  world: World,
  label: string,
  request: (application: Application) => Promise<unknown>,
): Promise<boolean> {
  const isAcknowledged = (await attempt(world, label, request)) !== undefined;
  if (isAcknowledged) world.completed();
  return isAcknowledged;
}

/** Repeats a call until it succeeds. */
export async function insist<T>(
  world: World,
  label: string,
  request: (application: Application) => Promise<T>,
): Promise<T> {
  for (; ; await world.sleep(RETRY_TICKS)) {
    const answer = await attempt(world, label, request);
    if (answer !== undefined) return answer.value;
  }
}
