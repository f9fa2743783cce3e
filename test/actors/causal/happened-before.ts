/**
 * Computes the happened-before relation of a trace from only the order of events on each node and the messages between
 * nodes. Tests check clocks against it.
 */

import type { SystemTrace, TraceEvent } from '@troupe/actors';
import type { Order } from 'troupe/clocks';

export class HappenedBefore {
  readonly events: readonly TraceEvent[];
  /** The number of messages between nodes whose send and receipt are both in the trace. */
  readonly matched: number;
  private readonly words: number;
  private readonly pasts: Uint32Array[] = [];

  constructor({ events }: SystemTrace) {
    // A crash is not an event that the node recorded.
    this.events = events.filter(({ kind }) => kind !== 'crash');
    this.words = Math.ceil(this.events.length / 32);
    const latest = new Map<string, number>();
    const sent = new Map<string, number>();
    let matched = 0;
    for (const [index, { node, kind, message }] of this.events.entries()) {
      const past = new Uint32Array(this.words);
      const addPast = (event: number | undefined): void => {
        if (event === undefined) return;
        past[event >> 5] = (past[event >> 5] as number) | (1 << (event & 31));
        for (const [word, bits] of (this.pasts[event] as Uint32Array).entries())
          past[word] = (past[word] as number) | bits;
      };
      addPast(latest.get(node));
      latest.set(node, index);
      if (message !== undefined && kind === 'send') sent.set(message.id, index);
      if (message !== undefined && (kind === 'receive' || kind === 'start')) {
        const cause = sent.get(message.id);
        if (cause !== undefined) matched++;
        addPast(cause);
      }
      this.pasts.push(past);
    }
    this.matched = matched;
  }

  has(e: number, f: number): boolean {
    return (((this.pasts[f] as Uint32Array)[e >> 5] as number) & (1 << (e & 31))) !== 0;
  }

  /** Returns the first few pairs of events for which a clock contradicts this relation. */
  contradictions(compare: (a: never, b: never) => Order, isExact: boolean): string[] {
    const wrong: string[] = [];
    const { events } = this;
    for (const [e, a] of events.entries()) {
      for (const [f, b] of events.entries()) {
        if (e === f || wrong.length > 5) continue;
        const isBefore = compare(a.stamp as never, b.stamp as never) === 'before';
        if (isBefore === this.has(e, f) || (isBefore && !isExact)) continue;
        wrong.push(`${textOf(a)} ${isBefore ? 'is not before' : 'is before'} ${textOf(b)}`);
      }
    }
    return wrong;
  }

  /** The number of concurrent pairs of events. */
  get concurrent(): number {
    let count = 0;
    for (let e = 0; e < this.events.length; e++)
      for (let f = 0; f < e; f++) if (!this.has(e, f) && !this.has(f, e)) count++;
    return count;
  }

  /** Describes the first event that is listed before its cause, if any. */
  get disorder(): string | undefined {
    for (const [f, event] of this.events.entries())
      for (let e = f + 1; e < this.events.length; e++)
        if (this.has(e, f)) return `${textOf(event)} is listed before ${textOf(this.events[e] as TraceEvent)}`;
    return undefined;
  }
}

const textOf = ({ node, life, kind, text, lamport }: TraceEvent): string =>
  `${kind} ${text} on ${node}#${life} at ${lamport}`;
