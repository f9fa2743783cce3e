/** Sends the requests of the simulation's clients to its processes. */
import { isTroupeError } from '@troupe/protocol';
import type { ProcessWorld } from '@troupe/sim';
import type { Application } from './application.ts';
import { HANDLER_FAILED } from './definitions.ts';
import type { Run } from './run.ts';

export type World = ProcessWorld<Record<string, Application>, Run>;
type Request<T> = (application: Application) => Promise<T>;

/** The outcome of a request, as a history records it: `fail` had no effect, and `info` may have one. */
export type Result<T> =
  { readonly type: 'ok'; readonly value: T } | { readonly type: 'fail' | 'info'; readonly code: string };

const TIMEOUT = 3_000;
const RETRY_PAUSE = 200;

export const CALL_CONDITIONS = [
  'TROUPE_ENTITY_OUTCOME_UNKNOWN',
  'TROUPE_ENTITY_STORE_UNAVAILABLE',
  'a call is repeated with its request id',
] as const;

/** Sends a request to a process that is up, if there is one. @throws an error that no valid request should cause */
export function attempt<T>(world: World, label: string, request: Request<T>): Promise<Result<T>> {
  const up = world.processes.filter((process) => world.status(process) === 'up');
  const process = world.pick('process', up.length > 0 ? up : ['a']);
  return resultOf(world, world.call(process, request, { label, timeout: TIMEOUT }));
}

export async function resultOf<T>(world: World, call: Promise<T>): Promise<Result<T>> {
  try {
    return { type: 'ok', value: await call };
  } catch (error) {
    if ((error as Error).message === HANDLER_FAILED) return { type: 'fail', code: HANDLER_FAILED };
    if (!isTroupeError(error) || (error.kind === 'invalid' && !error.code.startsWith('TROUPE_SIM_'))) throw error;
    world.observed.reached.add(error.code);
    return { type: error.code === 'TROUPE_SIM_NOT_DELIVERED' ? 'fail' : 'info', code: error.code };
  }
}

/** Repeats an idempotent request until it succeeds or its handler throws. */
export async function repeat<T>(world: World, label: string, request: Request<T>): Promise<Result<T>> {
  for (;;) {
    const result = await attempt(world, label, request);
    if (result.type === 'ok' || result.code === HANDLER_FAILED) return result;
    // An earlier attempt was applied, and an erase has removed its reply.
    if (result.code === 'TROUPE_ENTITY_REPLY_DISCARDED') return { type: 'ok', value: undefined as T };
    if (result.type === 'info' && !world.isHealed) world.observed.reached.add('a call is repeated with its request id');
    await world.sleep(RETRY_PAUSE);
  }
}

/** Like `repeat`, for a request whose handler never throws. */
export async function answerOf<T>(world: World, label: string, request: Request<T>): Promise<T> {
  return ((await repeat(world, label, request)) as { readonly value: T }).value;
}
