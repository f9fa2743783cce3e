/** Captures a few seconds of a system's trace, and draws it as a space-time diagram. */

import { setImmediate } from 'node:timers/promises';
import type { System } from '@troupe/actors';
import { traceOff } from '@troupe/actors/internal';
import { drawAsHtml, liveStory } from '@troupe/sim/diagram';
import type { Params } from './answers.ts';
import { type Capture, Collector } from './collector.ts';
import { integer } from './params.ts';
import { actorMatcher } from './search.ts';

export const SECONDS_MAX = 10;
/** The shortest time between two readings of the trace, in milliseconds. */
const INTERVAL = 50;
/** After a slow reading, the recording waits this many times as long, so that it leaves the main node most of its time. */
const BACKOFF = 4;
/** The events that are decoded in one turn of the event loop. */
const EVENTS_PER_TURN = 500;

/**
 * Collects events for `seconds`. `search` selects actors by name or definition.
 *
 * @throws (rejects) TROUPE_TRACE_OFF
 */
export async function recordTrace(system: System, params: Params): Promise<Capture> {
  const { host, timers, causality } = system.kernel;
  const end = host.clock.now() + 1_000 * integer(params, 'seconds', 1, SECONDS_MAX);
  const matches = actorMatcher(params);
  if (causality?.system === undefined) throw traceOff();
  const follower = causality.system.follow();
  const collector = new Collector(follower.read().events, matches);
  let delay = INTERVAL;
  let begin: number;
  do {
    const wait = Math.max(0, Math.min(delay, end - host.clock.now()));
    await new Promise<void>((resolve) => timers.after(wait, resolve));
    begin = host.clock.now();
    const { incarnations, events } = follower.read();
    collector.beginReading(incarnations);
    let busy = 0;
    for (let isFull = true, since = begin; isFull; since = host.clock.now()) {
      const slice = next(events, EVENTS_PER_TURN);
      collector.add(slice);
      isFull = slice.length === EVENTS_PER_TURN;
      busy += host.clock.now() - since;
      await setImmediate();
    }
    delay = Math.max(INTERVAL, BACKOFF * busy);
  } while (begin < end);
  const capture = collector.finish(follower.damaged);
  await setImmediate();
  return capture;
}

/** Takes up to `count` items. The iterator's own `take` would close it. */
function next<T>(items: Iterator<T, undefined>, count: number): T[] {
  const taken: T[] = [];
  for (let item: T | undefined; taken.length < count && (item = items.next().value) !== undefined;) taken.push(item);
  return taken;
}

/** Says how much of the recorded time a capture shows. */
export function titleOf({ events, omitted, incomplete }: Capture): string {
  if (incomplete.length > 0) return 'An incomplete recording';
  if (omitted === 0) return 'The whole recording';
  return `The last ${Math.max(1, Math.floor((100 * events.length) / (events.length + omitted)))}% of the recording`;
}

/** Returns a self-contained HTML page. Each stage has its own turn of the event loop. */
export async function drawCapture(capture: Capture, lanes: 'nodes' | 'actors'): Promise<string> {
  await setImmediate();
  const story = liveStory(capture, { lanes, title: titleOf(capture) });
  await setImmediate();
  return drawAsHtml(story);
}
