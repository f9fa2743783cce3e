/**
 * Merges the histories of all node incarnations into one order in which no effect precedes its cause. Otherwise events
 * are ordered by physical time: the merge repeatedly takes the earliest event that is ready.
 *
 * A receipt waits for its send, and a `node-down` event waits for the crash. If an event's causes may have been
 * dropped, it waits for all events with a lower Lamport time. That applies to the first event of a truncated history,
 * and to a receipt whose send was not recorded.
 */

import type { TraceEvent } from './system-trace.ts';

export interface IncarnationEvents {
  readonly node: string;
  /** Sorted by Lamport time. */
  readonly events: readonly TraceEvent[];
  /** Whether earlier events were dropped. */
  readonly isCut: boolean;
}

class Queue {
  readonly life: IncarnationEvents;
  at = 0;

  constructor(life: IncarnationEvents) {
    this.life = life;
  }

  get head(): TraceEvent | undefined {
    return this.life.events[this.at];
  }

  /** Whether this history has an unmerged event before the given Lamport time. */
  holdsBefore(lamport: number): boolean {
    return this.head !== undefined && this.head.lamport < lamport;
  }
}

/**
 * Merges the histories of incarnations into causal order.
 *
 * @param isExcerpt The histories all begin at the same time, so a send that they lack precedes all their events.
 */
export function causalOrder(lives: readonly IncarnationEvents[], isExcerpt = false): TraceEvent[] {
  const queues = lives.map((life) => new Queue(life));
  /** For each message whose send was recorded, whether the send has been merged yet. */
  const sent = new Map<string, boolean>();
  for (const { events } of lives)
    for (const { kind, message } of events) {
      if (message === undefined) continue;
      if (kind === 'send') sent.set(message.id, false);
      else if (isExcerpt && !sent.has(message.id)) sent.set(message.id, true);
    }
  const order: TraceEvent[] = [];
  for (let next = earliest(queues, sent); next !== undefined; next = earliest(queues, sent)) {
    const event = next.head as TraceEvent;
    next.at++;
    if (event.kind === 'send' && event.message !== undefined) sent.set(event.message.id, true);
    order.push(event);
  }
  return order;
}

/**
 * Returns the history with the earliest ready event. If corrupt data makes the causes cyclic, falls back to the lowest
 * Lamport time.
 */
function earliest(queues: readonly Queue[], sent: ReadonlyMap<string, boolean>): Queue | undefined {
  let ready: Queue | undefined;
  let least: Queue | undefined;
  for (const queue of queues) {
    const { head } = queue;
    if (head === undefined) continue;
    if (least?.head === undefined || head.lamport < least.head.lamport) least = queue;
    if (ready?.head !== undefined && ready.head.at <= head.at) continue;
    if (mayCome(queue, head, queues, sent)) ready = queue;
  }
  return ready ?? least;
}

function mayCome(
  queue: Queue,
  head: TraceEvent,
  queues: readonly Queue[],
  sent: ReadonlyMap<string, boolean>,
): boolean {
  const { kind, message, peer, lamport } = head;
  const isLeast = (): boolean => !queues.some((other) => other !== queue && other.holdsBefore(lamport));
  if (queue.at === 0 && queue.life.isCut) return isLeast();
  if (kind === 'node-down')
    return !queues.some((other) => other.life.node === peer && other.holdsBefore(lamport) && hasCrashed(other));
  if (kind === 'send' || message === undefined) return true;
  return sent.get(message.id) ?? isLeast();
}

const hasCrashed = ({ life }: Queue): boolean => life.events.at(-1)?.kind === 'crash';
