/** The load balancer between the clients and the processes. It compares failed calls with the health reports. */
import { isTroupeError } from '@troupe/protocol';
import { callAndCrash } from '@troupe/sim/internal';
import { HealthWatch } from '../health-reports.ts';
import type { Application, World } from './application.ts';

type Request<T> = (application: Application) => Promise<T>;

const RETRY_TICKS = 200;
/** Under faults, a client soon tries another process. */
const HASTY_TIMEOUT = 600;
/** The time for one call to succeed after the faults have ended. */
const PROGRESS_TICKS = 60_000;
const REPLIES_PER_CRASH = 16;

/** Resolves with undefined if the call fails. @throws (rejects) an error that no valid request should cause */
export async function attempt<T>(
  world: World,
  label: string,
  request: Request<T>,
  health = new HealthWatch(world),
): Promise<{ readonly value: T } | undefined> {
  const { serving, callsInFlight, crashesOnReply, isPlanned, problems, variation } = world.observed;
  const up = [...serving].filter((name) => world.status(name) === 'up');
  if (up.length === 0) return undefined;
  const process = world.pick('process', up);
  const victims = crashesOnReply && world.choose('crash on reply', REPLIES_PER_CRASH) === 1 ? up : [];
  callsInFlight.push(process);
  try {
    const timeout = world.isHealed ? PROGRESS_TICKS : HASTY_TIMEOUT;
    const value = await callAndCrash(world, process, request, { label, timeout, victims });
    world.completed();
    return { value };
  } catch (error) {
    // Faults can stop all hosts of a definition.
    const isExpected = variation.splitsLists ? /^TROUPE_(SIM_|ENTITY_NOT_STARTED)/ : /^TROUPE_SIM_/;
    if (!isTroupeError(error) || (error.kind === 'invalid' && !isExpected.test(error.code))) throw error;
    const text = `${label} in '${process}': ${error.code}: ${error.message}`;
    if (isPlanned) problems['failed call'] ??= text;
    await health.onFailure(process, text);
    return undefined;
  } finally {
    callsInFlight.splice(callsInFlight.indexOf(process), 1);
  }
}

/** Repeats an idempotent request until it succeeds. */
export async function insist<T>(world: World, label: string, request: Request<T>): Promise<T> {
  const health = new HealthWatch(world);
  for (let since = world.now; ; await world.sleep(RETRY_TICKS)) {
    const result = await attempt(world, label, request, health);
    if (result !== undefined) return result.value;
    if (!world.isHealed) since = world.now;
    if (world.now - since > PROGRESS_TICKS) world.observed.problems.progress ??= `${label} keeps failing`;
  }
}
