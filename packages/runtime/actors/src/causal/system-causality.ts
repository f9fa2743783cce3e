/** Logical clocks and tracing for a whole system. */

import { mustBeObject, mustHaveOnly, optionInvalid } from '../diagnostics/option.ts';
import { actorError } from '../errors.ts';
import { causalOrder, type IncarnationEvents } from './causal-order.ts';
import { Causality, type CausalitySetup } from './causality.ts';
import { type ClockOption, kindOf, systemClock } from './clock-option.ts';
import { ClockReadings } from './node-clock.ts';
import type { SystemClock } from './system-clock.ts';
import type { SystemTrace, TracedLife } from './system-trace.ts';
import { type FollowedIncarnation, TraceFollower } from './trace-follower.ts';
import { createTraceMemory, type TraceMemory } from './trace-memory.ts';
import { readTrace } from './trace-reader.ts';

/** Options for logical clocks and tracing. Both are off by default, and then have no cost. */
export interface CausalityOptions {
  /**
   * Timestamps every message with a clock of this kind: `lamport`, `vector`, `matrix`, `hybrid`, `physical` or
   * `bounded`. Pass `{ kind, ...options }` to configure it. Handlers read it with `ctx.timestamp()` and
   * `ctx.messageTimestamp()`.
   */
  readonly clock?: ClockOption | undefined;
  /**
   * Records each node's most recent events for `system.trace()`. `true` keeps 4,096 events per node.
   *
   * @default false
   */
  readonly trace?: boolean | TraceOptions | undefined;
}

/** Options of tracing. */
export interface TraceOptions {
  /**
   * The number of events kept for each incarnation of each node, from 16 to 1,000,000.
   *
   * @default 4096
   */
  readonly limit?: number;
}

const TRACE_LIMIT_DEFAULT = 4_096;
const LIMIT_MIN = 16;
const LIMIT_MAX = 1_000_000;
/** The number of incarnations per node whose histories are kept, including the current one. */
const INCARNATIONS_KEPT = 4;

interface Life extends FollowedIncarnation {
  ended: FollowedIncarnation['ended'];
}

/**
 * Runs on the main node. It configures each node incarnation's clock, keeps its trace memory after it exits, and merges
 * all histories into one trace. For use by hosts.
 */
export class SystemCausality {
  /** The main node's own `Causality`. */
  readonly main: Causality;
  private readonly names: string[];
  private readonly option: ClockOption | undefined;
  private readonly clock: SystemClock | undefined;
  private readonly limit: number | undefined;
  private readonly isShared: boolean;
  private readonly readings: ArrayBufferLike;
  readonly #lives: Life[][];

  private constructor(options: CausalityOptions, limit: number | undefined, names: readonly string[]) {
    this.names = [...names];
    this.option = options.clock;
    this.limit = limit;
    this.clock = options.clock === undefined ? undefined : systemClock(options.clock, 0, this.names);
    // A single-node system has one thread, so it needs no shared memory.
    this.isShared = names.length > 1;
    const size = ClockReadings.bytes(names.length);
    this.readings = this.isShared ? new SharedArrayBuffer(size) : new ArrayBuffer(size);
    this.#lives = names.map(() => []);
    this.main = new Causality(this.setup(0, 1, undefined), this);
  }

  /** Returns undefined if the options ask for neither a clock nor tracing. @throws TROUPE_OPTION_INVALID */
  static of(options: CausalityOptions, names: readonly string[]): SystemCausality | undefined {
    const limit = traceLimit(options.trace);
    if (options.clock === undefined && limit === undefined) return undefined;
    return new SystemCausality(options, limit, names);
  }

  /** Records that a node was added to the system. */
  added(node: number, name: string): void {
    this.names[node] = name;
    this.#lives[node] ??= [];
  }

  /** Returns the configuration for a node incarnation that the main node is about to start. */
  begins(node: number, life: number): CausalitySetup {
    const { clock, recorder } = this.main;
    clock.tick();
    const cause = { node: 0, lamport: clock.lamport, times: clock.copy() };
    recorder?.starts(node, cause);
    return this.setup(node, life, cause);
  }

  /** Records that a node incarnation has exited. */
  ended(node: number, reason: string, at: number, isCrash: boolean): void {
    // The main node's `node-down` event must be later than every event of that node.
    this.main.clock.mergeFinalTime(node);
    const last = this.#lives[node]?.at(-1);
    if (last !== undefined) last.ended ??= { reason, at, isCrash };
  }

  /** Reads and merges the histories of all nodes. @throws TROUPE_TRACE_OFF */
  trace(): SystemTrace {
    if (this.limit === undefined) throw traceOff();
    const readings = this.#lives.flat().map((life) => this.read(life));
    const clock = kindOf(this.option);
    return {
      ...(clock === undefined ? {} : { clock }),
      lives: readings.map(({ life }) => life),
      events: causalOrder(readings),
    };
  }

  /** @internal Returns a reader of the events from now on. @throws TROUPE_TRACE_OFF */
  follow(): TraceFollower {
    if (this.limit === undefined) throw traceOff();
    return new TraceFollower(() => this.#lives.flat());
  }

  private read({ node, life, memory, names, clock, ended }: Life): IncarnationEvents & { readonly life: TracedLife } {
    const { events: found, recorded, refused } = readTrace({ memory, node, life, names, clock });
    const name = names[node] as string;
    const dropped = recorded - found.length - refused;
    const known = { node: name, life, recorded, dropped, refused };
    // A send nested in another send is recorded first, so sort. The sort is stable for equal times.
    const events = [...found].sort((a, b) => a.lamport - b.lamport);
    if (ended?.isCrash === true) {
      const { lamport = 0 } = events.at(-1) ?? {};
      events.push({ kind: 'crash', node: name, life, at: ended.at, lamport, text: ended.reason });
    }
    const end = ended === undefined ? {} : { ended: ended.reason };
    return { node: name, events, isCut: dropped > 0, life: { ...known, ...end } };
  }

  private setup(index: number, life: number, cause: CausalitySetup['cause']): CausalitySetup {
    const { names, option, readings } = this;
    return { index, names, life, clock: option, readings, memory: this.newMemory(index, life), cause };
  }

  private newMemory(node: number, life: number): TraceMemory | undefined {
    const { limit, clock } = this;
    if (limit === undefined) return undefined;
    const memory = createTraceMemory(limit, clock?.width ?? 0, this.isShared);
    const lives = this.#lives[node] as Life[];
    lives.push({ node, life, memory, names: this.names, clock, ended: undefined });
    if (lives.length > INCARNATIONS_KEPT) lives.shift();
    return memory;
  }
}

/** Returns the error for a use of the trace while tracing is disabled. */
export function traceOff(): Error {
  return actorError('TROUPE_TRACE_OFF', 'Tracing is disabled. Enable it with createSystem({ trace: true }).');
}

/** @throws TROUPE_OPTION_INVALID */
function traceLimit(trace: CausalityOptions['trace']): number | undefined {
  if (trace === undefined || trace === false) return undefined;
  if (trace === true) return TRACE_LIMIT_DEFAULT;
  mustBeObject('trace', trace);
  mustHaveOnly('trace', trace, ['limit']);
  const { limit = TRACE_LIMIT_DEFAULT } = trace;
  if (!Number.isInteger(limit) || limit < LIMIT_MIN || limit > LIMIT_MAX)
    throw optionInvalid('trace.limit', `an integer from ${LIMIT_MIN} to ${LIMIT_MAX}`, limit);
  return limit;
}
