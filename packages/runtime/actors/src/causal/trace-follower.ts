/** Reads the new events of all nodes again and again, for the inspector's recordings. */

import type { TracedLife, TraceEvent } from './system-trace.ts';
import { endOfTrace, TRACE_START, TraceCursor } from './trace-cursor.ts';
import type { TraceSource } from './trace-reader.ts';

/** A node incarnation whose history is kept. It is the same object in each reading. */
export interface FollowedIncarnation extends TraceSource {
  readonly ended: { readonly reason: string; readonly at: number; readonly isCrash: boolean } | undefined;
}

/** The events since the previous reading. */
export interface TraceUpdate {
  /** `isCut` is set if the incarnation has overwritten new events, which precede its others. */
  readonly incarnations: readonly (Pick<TracedLife, 'node' | 'life' | 'ended'> & { readonly isCut: boolean })[];
  /** Ordered by Lamport time, so a send precedes its receipt. They are decoded lazily. Take them before the next reading. */
  readonly events: IteratorObject<TraceEvent, undefined>;
}

interface Progress {
  readonly cursor: TraceCursor;
  /** The Lamport time of the last event that was read. */
  lamport: number;
  hasEnded: boolean;
}

export class TraceFollower {
  /** The nodes of which a reading has skipped an invalid event. */
  readonly damaged: Set<string> = new Set();
  readonly #list: () => readonly FollowedIncarnation[];
  readonly #progress = new WeakMap<FollowedIncarnation, Progress>();

  /** Starts at the current end of each history. */
  constructor(list: () => readonly FollowedIncarnation[]) {
    this.#list = list;
    for (const each of list()) {
      const cursor = new TraceCursor(each, endOfTrace(each.memory));
      this.#progress.set(each, { cursor, lamport: 0, hasEnded: each.ended !== undefined });
    }
  }

  read(): TraceUpdate {
    // The nodes keep running. Taking all positions before any copy makes the histories end at nearly the same time.
    const ends = this.#list().map((each) => [each, endOfTrace(each.memory)] as const);
    const { damaged } = this;
    const readings = ends.map(([incarnation, end]) => {
      const { names, node: index, life, ended } = incarnation;
      const node = names[index] as string;
      const progress = this.#progress.getOrInsertComputed(incarnation, () => ({
        cursor: new TraceCursor(incarnation, TRACE_START),
        lamport: 0,
        hasEnded: false,
      }));
      const { isCut, events } = progress.cursor.advance(end);
      const crash = ended?.isCrash && !progress.hasEnded ? ended : undefined;
      progress.hasEnded = ended !== undefined;
      function* history(): Iterator<TraceEvent, undefined> {
        for (const event of events) {
          if (event === undefined) {
            damaged.add(node);
            continue;
          }
          progress.lamport = Math.max(progress.lamport, event.lamport);
          yield event;
        }
        if (crash) yield { kind: 'crash', node, life, at: crash.at, lamport: progress.lamport, text: crash.reason };
      }
      return { summary: { node, life, isCut, ...(ended && { ended: ended.reason }) }, history: history() };
    });
    return {
      incarnations: readings.map(({ summary }) => summary),
      events: byLamportTime(readings.map(({ history }) => history)),
    };
  }
}

function* byLamportTime(histories: readonly Iterator<TraceEvent, undefined>[]): Generator<TraceEvent, undefined> {
  const heads = histories.map((history) => history.next().value);
  for (;;) {
    let least = -1;
    for (const [index, head] of heads.entries())
      if (head !== undefined && head.lamport < (heads[least]?.lamport ?? Infinity)) least = index;
    if (least === -1) return;
    yield heads[least] as TraceEvent;
    heads[least] = histories[least]?.next().value;
  }
}
