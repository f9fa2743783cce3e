/** Captures a few seconds of a system's trace, and draws it as a space-time diagram. */

import type { System, SystemTrace, TracedActor, TraceEvent } from '@troupe/actors';
import { STATUS_POLL } from '@troupe/actors/internal';
import type { Params } from './answers.ts';
import { integer } from './params.ts';

/** More would make the diagram unreadable, and drawing it would block the main node. */
const EVENTS_MAX = 1_500;
export const SECONDS_MAX = 10;

export interface Capture extends SystemTrace {
  readonly omitted: number;
}

/**
 * Waits for `seconds`, and returns the last events of that time. `search` selects actors by name or definition.
 *
 * @throws (rejects) TROUPE_TRACE_OFF
 */
export async function recordTrace(system: System, params: Params): Promise<Capture> {
  const { host, timers, causality } = system.kernel;
  const seconds = integer(params, 'seconds', 1, SECONDS_MAX);
  const search = (params['search'] ?? '').toLowerCase();
  const since = host.clock.now();
  if (causality?.recorder !== undefined) await new Promise<void>((resolve) => timers.after(1_000 * seconds, resolve));
  const trace = system.trace();
  const matches = (actor: TracedActor | undefined): boolean =>
    actor !== undefined && `${actor.type} ${actor.name ?? ''}`.toLowerCase().includes(search);
  const recent = withoutPolls(trace.events).filter(({ at }) => at >= since);
  // A reply names neither actor on its receiving node, so the events of a message are selected together.
  const ids = new Set(
    recent.flatMap(({ actor, message }) => (message && (matches(actor) || matches(message.target)) ? message.id : [])),
  );
  const isSelected = ({ actor, message }: TraceEvent): boolean =>
    message === undefined ? actor === undefined || matches(actor) : ids.has(message.id);
  const events = recent.filter(isSelected);
  const lives = trace.lives.map((life) => ({ ...life, dropped: 0 }));
  return { lives, events: events.slice(-EVENTS_MAX), omitted: Math.max(0, events.length - EVENTS_MAX) };
}

/** Removes the status requests to members, and the replies that their handlers send. */
function withoutPolls(events: readonly TraceEvent[]): TraceEvent[] {
  const polled = new Set<string>();
  const ids = new Set<string | undefined>();
  for (const { kind, node, label, message } of events) {
    if (label === STATUS_POLL) polled.add(node);
    else if (kind !== 'send') polled.delete(node);
    if (message !== undefined && polled.has(node) && message.frame !== 'tell') ids.add(message.id);
  }
  return events.filter(({ message }) => !ids.has(message?.id));
}

/** Returns a self-contained HTML page. */
export async function drawCapture(capture: Capture, lanes: 'nodes' | 'actors'): Promise<string> {
  // The simulator is large, and only this view needs it.
  const { drawAsHtml, liveStory } = await import('@troupe/sim');
  return drawAsHtml(liveStory(capture, { lanes, title: 'Recording' }));
}
