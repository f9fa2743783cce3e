/**
 * The clock of one node incarnation. It runs the system's clock, if there is one, and always keeps a Lamport time,
 * which orders the events of all nodes causally.
 *
 * All incarnations of a node count as one process: each continues from the value that its predecessor left in shared
 * memory. So stamps have one entry per node, and a node never repeats a Lamport time, however often it restarts.
 *
 * @paper Lamport: Time, clocks, and the ordering of events in a distributed system (CACM 1978)
 */

import { isCounter, mergeCounts, nextCount } from '@troupe/clocks';
import type { Ticks } from '@troupe/protocol';
import type { Milliseconds } from '../host/host.ts';
import { NODES_MAX } from '../nodes/nodes.ts';
import { type ClockOption, systemClock } from './clock-option.ts';
import { MALFORMED, NO_TIMES, type SystemClock, type Times } from './system-clock.ts';

/** One row for each node that the system may ever have. */
const ROWS = 1 + NODES_MAX;

/**
 * The shared clock values of all nodes. Each node has its Lamport time, followed by the numbers that the system's clock
 * keeps.
 */
export class ClockReadings {
  private readonly all: Float64Array;
  private readonly each: number;

  constructor(memory: ArrayBufferLike) {
    this.all = new Float64Array(memory);
    this.each = this.all.length / ROWS;
  }

  /** A clock keeps at most one number for each of the nodes that the system starts with, or two if it is physical. */
  static bytes(nodes: number): number {
    return ROWS * (1 + Math.max(nodes, 2)) * Float64Array.BYTES_PER_ELEMENT;
  }

  /** Returns a view of one node's values. */
  of(node: number): Float64Array {
    return this.all.subarray(node * this.each, (node + 1) * this.each);
  }
}

export class NodeClock {
  /** The times of this node's latest event. Updated in place, so use `copy()` to keep them. */
  readonly times: Float64Array;
  private readonly system: SystemClock | undefined;
  private readonly index: number;
  private readonly physical: () => Milliseconds;
  private readonly readings: ClockReadings;
  /** This node's part of `readings`. */
  private own: Float64Array;

  /** @throws TROUPE_OPTION_INVALID */
  constructor(
    option: ClockOption | undefined,
    node: { readonly index: number; readonly names: readonly string[] },
    readings: ClockReadings,
    /**
     * Physical time. It is monotonic, so that a jump of the wall clock cannot produce stamps that other nodes reject.
     */
    physical: () => Milliseconds,
  ) {
    this.index = node.index;
    this.system = option === undefined ? undefined : systemClock(option, node.index, node.names);
    this.times = new Float64Array(1 + this.width);
    this.readings = readings;
    this.own = readings.of(node.index);
    this.physical = physical;
  }

  /** The Lamport time of this node's latest event. */
  get lamport(): number {
    return this.times[0] as number;
  }

  /** How many numbers a stamp has, besides the Lamport time. */
  get width(): number {
    return this.system?.width ?? 0;
  }

  /** Copies the times of the latest event. The result is empty if the Lamport time is the only number. */
  copy(): Times {
    const { times } = this;
    if (times.length === 1) return NO_TIMES;
    // Use a plain array, because a typed array takes several times as long to allocate.
    const copy = new Array<number>(times.length);
    for (let at = 0; at < times.length; at++) copy[at] = times[at] as number;
    return copy;
  }

  /** The stamp of this node's latest event, or undefined if the system has no clock. */
  get stamp(): unknown {
    return this.system?.stampOf(this.times, this.index);
  }

  /** Converts the times received from any node to a stamp. */
  stampOf(lamport: number, times: Times, node: number): unknown {
    return this.system?.stampOf(times.length === 0 ? [lamport] : times, node);
  }

  /**
   * Continues from the values that the previous incarnation stored. They are validated, because it could have written
   * anything.
   */
  resume(): void {
    const { system, own, times } = this;
    times[0] = mergeCounts(0, isCounter(own[0]) ? own[0] : 0);
    if (system === undefined) return;
    const [first, end] = system.kept;
    const kept = own.subarray(1, 1 + end - first);
    if (kept.every(isCounter) && kept.some((count) => count > 0)) system.resume(times, kept, this.now());
  }

  /** Whether a value is a valid stamp of the system's clock for the given node. */
  isStamp(stamp: unknown, node: number): boolean {
    if (this.system === undefined) return stamp === undefined;
    const times = this.read(stamp, node);
    return times !== undefined && this.refusal(times[0], times, node) === undefined;
  }

  /**
   * Continues from the node's stamp in a snapshot, so that new events are later than anything in the restored states. A
   * stamp from a different kind of clock is ignored.
   *
   * @returns the reason if the stamp is rejected
   */
  resumeFrom(stamp: unknown): string | undefined {
    const times = stamp === undefined ? undefined : this.read(stamp, this.index);
    if (times === undefined) return undefined;
    const refusal = this.refusal(times[0], times, this.index);
    if (refusal === undefined) this.receive(times[0] as number, times, this.index);
    return refusal === MALFORMED ? undefined : refusal;
  }

  /** Advances the clock for a local event. */
  tick(): void {
    const { times, system } = this;
    times[0] = nextCount(times[0] as number);
    if (system !== undefined) system.tick(times, this.now());
    this.publish();
  }

  /** Returns the reason to reject a message with these times, or undefined if they are acceptable. */
  refusal(lamport: unknown, times: Times, from: number): string | undefined {
    if (!isCounter(lamport)) return 'a malformed Lamport time';
    if (times.length > 0 && times[0] !== lamport) return MALFORMED;
    const { system } = this;
    if (system === undefined || system.width === 0) return undefined;
    return times.length === 1 + system.width ? system.refusal(times, from, this.now()) : MALFORMED;
  }

  /** Advances the clock for the receipt of a message whose times have been validated. */
  receive(lamport: number, theirs: Times, from: number): void {
    const { times, system } = this;
    times[0] = nextCount(mergeCounts(times[0] as number, lamport));
    if (system !== undefined) system.receive(times, theirs, from, this.now());
    this.publish();
  }

  /** Merges the final Lamport time of a node that has exited. */
  mergeFinalTime(index: number): void {
    const [lamport] = this.readings.of(index);
    if (isCounter(lamport)) this.times[0] = mergeCounts(this.lamport, lamport);
  }

  /** @see Causality.detach */
  detach(): void {
    this.own = this.own.slice();
  }

  /** Parses an untrusted stamp from another node or a file. */
  private read(stamp: unknown, node: number): Times | undefined {
    try {
      return this.system?.timesOf(stamp, node);
    } catch {
      return undefined;
    }
  }

  private now(): Ticks {
    return (this.system?.isPhysical === true ? Math.max(0, Math.floor(this.physical())) : 0) as Ticks;
  }

  /** Stores the clock for the next incarnation. This must happen before the new time is visible anywhere else. */
  private publish(): void {
    const { own, times, system } = this;
    own[0] = times[0] as number;
    if (system === undefined) return;
    const [first, end] = system.kept;
    for (let at = first; at < end; at++) own[1 + at - first] = times[at] as number;
  }
}
