/** Captures a few seconds of a system's trace, and draws it as a space-time diagram. */

import type { System } from '@troupe/actors';
import type { Params } from './answers.ts';
import { type Capture, Collector } from './collector.ts';
import { integer } from './params.ts';
import { actorMatcher } from './search.ts';

export const SECONDS_MAX = 10;
/** The shortest time between two readings of the trace, in milliseconds. */
const INTERVAL = 50;
/** After a slow reading, the recording waits this many times as long, so that it does not block the main node. */
const BACKOFF = 4;

/**
 * Collects events for `seconds`. `search` selects actors by name or definition.
 *
 * @throws (rejects) TROUPE_TRACE_OFF
 */
export async function recordTrace(system: System, params: Params): Promise<Capture> {
  const { host, timers } = system.kernel;
  const end = host.clock.now() + 1_000 * integer(params, 'seconds', 1, SECONDS_MAX);
  const collector = new Collector(system.trace(), actorMatcher(params));
  let delay = INTERVAL;
  do {
    const wait = Math.max(0, Math.min(delay, end - host.clock.now()));
    await new Promise<void>((resolve) => timers.after(wait, resolve));
    const begin = host.clock.now();
    collector.add(system.trace());
    delay = Math.max(INTERVAL, BACKOFF * (host.clock.now() - begin));
  } while (host.clock.now() < end);
  return collector.finish();
}

/** Says how much of the recorded time a capture shows. */
export function titleOf({ events, omitted, incomplete }: Capture): string {
  if (incomplete.length > 0) return 'An incomplete recording';
  if (omitted === 0) return 'The whole recording';
  return `The last ${Math.max(1, Math.floor((100 * events.length) / (events.length + omitted)))}% of the recording`;
}

/** Returns a self-contained HTML page. */
export async function drawCapture(capture: Capture, lanes: 'nodes' | 'actors'): Promise<string> {
  // The simulator is large, and only this view needs it.
  const { drawAsHtml, liveStory } = await import('@troupe/sim');
  return drawAsHtml(liveStory(capture, { lanes, title: titleOf(capture) }));
}
