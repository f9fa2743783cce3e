/**
 * Clocks specialized for a fixed set of nodes. A stamp is a fixed-length row of numbers, so an event allocates no
 * object. They order events like the clocks in `@troupe/clocks`, and convert to and from its stamps.
 */

import {
  type Clock,
  HLC_COUNTER_MAX,
  isCounter,
  isVector,
  type LamportStamp,
  type MatrixStamp,
  mergeCounts,
  nextCount,
  type Vector,
} from '@troupe/clocks';
import type { NodeId, Ticks } from '@troupe/protocol';

/** The times of one event: its Lamport time, followed by the numbers of its stamp. */
export type Times = ArrayLike<number>;
/** Used when the Lamport time is the only number. */
export const NO_TIMES: Times = [];

/** The clock of one node. Its state is the `own` argument: the times of the node's latest event. */
export interface SystemClock {
  /** How many numbers a stamp has. */
  readonly width: number;
  /**
   * The range [first, end) of the times that the node's next incarnation continues from. At most one number per node.
   */
  readonly kept: readonly [first: number, end: number];
  /** Whether the clock needs physical time. If not, the host's clock is not read. */
  readonly isPhysical: boolean;
  tick(own: Float64Array, now: Ticks): void;
  /** Returns the reason to reject the times from node `from`, or undefined. Their length has already been checked. */
  refusal(times: Times, from: number, now: Ticks): string | undefined;
  receive(own: Float64Array, times: Times, from: number, now: Ticks): void;
  /** Continues from the counters that an earlier incarnation kept. */
  resume(own: Float64Array, kept: Times, now: Ticks): void;
  /** Converts times to a stamp of `@troupe/clocks`. */
  stampOf(times: Times, node: number): unknown;
  /** Converts a stamp to times. Returns undefined or throws if it is not a stamp of that node. */
  timesOf(stamp: unknown, node: number): Times | undefined;
}

/** The same text that the clocks in `@troupe/clocks` use. */
export const MALFORMED = 'a malformed stamp';

/** A Lamport clock needs no extra numbers, because every event already has a Lamport time. */
export class LamportTimes implements SystemClock {
  readonly width = 0;
  readonly kept = [1, 1] as const;
  readonly isPhysical = false;
  private readonly names: readonly string[];

  constructor(names: readonly string[]) {
    this.names = names;
  }

  tick(): void {}

  refusal(): undefined {}

  receive(): void {}

  resume(): void {}

  stampOf(times: Times, node: number): LamportStamp {
    return { time: times[0] as number, node: this.names[node] as NodeId };
  }

  timesOf(stamp: unknown, node: number): Times | undefined {
    const { time, node: of } = stamp as LamportStamp;
    return isCounter(time) && of === this.names[node] ? [time] : undefined;
  }
}

/** A vector clock (this node's view of each node's event count) or a matrix clock (its view of each node's vector). */
export class CountTimes implements SystemClock {
  readonly width: number;
  readonly kept: readonly [number, number];
  readonly isPhysical = false;
  private readonly self: number;
  private readonly names: readonly string[];
  private readonly isMatrix: boolean;

  constructor(self: number, names: readonly string[], isMatrix: boolean) {
    this.self = self;
    this.names = names;
    this.isMatrix = isMatrix;
    this.width = isMatrix ? names.length ** 2 : names.length;
    const row = this.rowOf(self);
    // Keep only this node's row. The other rows are learned again from their nodes.
    this.kept = [row, row + names.length];
  }

  tick(own: Float64Array): void {
    const at = this.rowOf(this.self) + this.self;
    own[at] = nextCount(own[at] as number);
  }

  refusal(times: Times): string | undefined {
    for (let at = 1; at <= this.width; at++) if (!isCounter(times[at])) return MALFORMED;
    return undefined;
  }

  receive(own: Float64Array, times: Times, from: number): void {
    const { width, names } = this;
    for (let at = 1; at <= width; at++) own[at] = mergeCounts(own[at] as number, times[at] as number);
    if (this.isMatrix) {
      const [mine, theirs] = [this.rowOf(this.self), this.rowOf(from)];
      for (let node = 0; node < names.length; node++)
        own[mine + node] = mergeCounts(own[mine + node] as number, times[theirs + node] as number);
    }
    this.tick(own);
  }

  resume(own: Float64Array, kept: Times): void {
    for (let node = 0; node < kept.length; node++) own[this.kept[0] + node] = mergeCounts(0, kept[node] as number);
  }

  stampOf(times: Times, node: number): Vector | MatrixStamp {
    if (!this.isMatrix) return this.vectorAt(times, 1);
    const rows = this.names.map((name, of) => [name as NodeId, this.vectorAt(times, this.rowOf(of))] as const);
    return { node: this.names[node] as NodeId, rows: new Map(rows.filter(([, row]) => row.size > 0)) };
  }

  timesOf(stamp: unknown, node: number): Times | undefined {
    const times = new Float64Array(1 + this.width);
    if (!this.isMatrix) return this.fill(times, 1, stamp) ? times : undefined;
    const { node: of, rows } = stamp as MatrixStamp;
    if (of !== this.names[node] || !(rows instanceof Map)) return undefined;
    for (const [name, row] of rows) {
      const index = this.names.indexOf(name);
      if (index < 0 || !this.fill(times, this.rowOf(index), row)) return undefined;
    }
    return times;
  }

  private rowOf(node: number): number {
    return this.isMatrix ? 1 + node * this.names.length : 1;
  }

  private vectorAt(times: Times, row: number): Vector {
    const vector = new Map<NodeId, number>();
    for (const [node, name] of this.names.entries()) {
      const count = times[row + node] as number;
      if (count > 0) vector.set(name as NodeId, count);
    }
    return vector;
  }

  private fill(times: Float64Array, row: number, vector: unknown): boolean {
    if (!isVector(vector)) return false;
    for (const [name, count] of vector) {
      const node = this.names.indexOf(name);
      if (node < 0) return false;
      times[row + node] = count;
    }
    return true;
  }
}

/** Converts between a clock's stamps and their numbers. The node is known from the context. */
export interface Reading<Stamp> {
  readonly numbers: readonly (keyof Stamp)[];
  of(times: Times, node: NodeId): Stamp;
}

/** Adapts a clock of `@troupe/clocks` that reads physical time. */
export class PhysicalTimes<State, Stamp extends { readonly node: NodeId }> implements SystemClock {
  readonly width: number;
  readonly kept: readonly [number, number];
  readonly isPhysical = true;
  private readonly clock: Clock<State, Stamp>;
  private readonly state: State;
  private readonly reading: Reading<Stamp>;
  private readonly self: number;
  private readonly names: readonly string[];

  /** @param isKept whether the first number must never decrease across incarnations, as for a hybrid clock */
  constructor(
    clock: Clock<State, Stamp>,
    reading: Reading<Stamp>,
    self: number,
    names: readonly string[],
    isKept: boolean,
  ) {
    this.clock = clock;
    this.state = clock.init(names[self] as NodeId);
    this.reading = reading;
    this.self = self;
    this.names = names;
    this.width = reading.numbers.length;
    this.kept = isKept ? [1, 2] : [1, 1];
  }

  tick(own: Float64Array, now: Ticks): void {
    this.show(own, this.clock.tick(this.state, now));
  }

  refusal(times: Times, from: number, now: Ticks): string | undefined {
    return this.clock.refusal(this.state, this.stampOf(times, from), now);
  }

  receive(own: Float64Array, times: Times, from: number, now: Ticks): void {
    this.show(own, this.clock.receive(this.state, this.stampOf(times, from), now));
  }

  /** Assumes the largest counter, since the earlier incarnation may have had any number of events in its last tick. */
  resume(own: Float64Array, kept: Times, now: Ticks): void {
    const last = [0, kept[0] as number, HLC_COUNTER_MAX];
    if (this.refusal(last, this.self, now) === undefined) this.receive(own, last, this.self, now);
  }

  stampOf(times: Times, node: number): Stamp {
    return this.reading.of(times, this.names[node] as NodeId);
  }

  timesOf(stamp: unknown, node: number): Times | undefined {
    const { numbers } = this.reading;
    const isOurs = (stamp as Stamp).node === this.names[node];
    return isOurs ? [0, ...numbers.map((name) => (stamp as Stamp)[name] as number)] : undefined;
  }

  private show(own: Float64Array, stamp: Stamp): void {
    const { numbers } = this.reading;
    for (let at = 0; at < numbers.length; at++) own[at + 1] = stamp[numbers[at] as keyof Stamp] as number;
  }
}
