/**
 * The interface between a kernel and its environment. Worker threads, the inline system, the test kit and the simulator
 * each implement it. The kernel reads clocks, generates random numbers, sets timers and reaches other threads only
 * through its host.
 */

import type { ValueInspector } from '@troupe/codec';
import type { Cell } from '../cell/cell.ts';
import type { Disk } from '../disk/disk.ts';
import type { Backlog } from '../nodes/backlog.ts';
import type { FrameType } from '../nodes/wire.ts';
import type { MemoryGauge } from './memory.ts';

/** A time or duration in milliseconds. It may be fractional. */
export type Milliseconds = number;

/** A host's source of time. */
export interface Clock {
  /** Returns monotonic time in milliseconds, synchronized across the host's nodes as closely as possible. */
  now(): Milliseconds;
  /** Returns wall-clock time in milliseconds since the Unix epoch. */
  wall(): Milliseconds;
}

/** A single host timer. The kernel keeps its own timer heap and sets the alarm for the earliest entry. */
export interface Alarm {
  /** Sets the alarm for the given monotonic time, replacing any earlier setting. */
  set(at: Milliseconds): void;
  /** Cancels the alarm. */
  clear(): void;
}

/** Schedules callbacks on the host's event loop. */
export interface Turns {
  /** Runs the callback before the event loop continues, like `queueMicrotask`. */
  soon(run: () => void): void;
  /** Runs the callback after the event loop has handled timers and I/O, like `setImmediate`. */
  later(run: () => void): void;
  /**
   * Runs the callback when no microtasks are left, like `process.nextTick` in a microtask. It lets the dispatcher run
   * async handlers in batches, which saves clock reads. Hosts with virtual time omit it.
   */
  whenDrained?(run: () => void): void;
}

/**
 * Carries the current actor across the `await`s of an async handler, like `AsyncLocalStorage`. It also keeps
 * callers' async contexts out of actors. Hosts on Node.js use `asyncScope()`.
 */
export interface AsyncScope {
  /** Runs `body`, and the asynchronous work that it starts, in an empty async context with `value` as the scope. */
  run<R>(value: object, body: () => R): R;
  /** Calls `body` in the current async context, and then undoes its changes to that context, such as an `enterWith`. */
  call<A, B, C, R>(body: (first: A, second: B, third: C) => R, first: A, second: B, third: C): R;
  /** Returns the current scope's value. */
  get(): object | undefined;
  /** Runs `body` in an empty async context: outside any scope and any `AsyncLocalStorage` of the application. */
  outside<R>(body: () => R): R;
  /**
   * Observes asynchronous code until the returned function is called. `begins` is called in the scope of code that is
   * about to run, if the host can detect that. `ran` is called in the scope of code that has just run, before any other
   * code runs. Both may also be called spuriously.
   */
  watch(begins: () => void, ran: () => void): () => void;
}

/** A log level, as in pino. */
export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal';

/** A logger with pino's interface: `log.warn({ actor }, 'text')`. */
export type Logger = { readonly [L in LogLevel]: (fields: Readonly<Record<string, unknown>>, text?: string) => void };

/** Returns a random integer in [0, n). By convention, 0 is the ordinary, fault-free choice. */
export type Choose = (label: string, n: number) => number;

/**
 * Carries frames to other nodes, in order for each pair of nodes and each lane.
 *
 * A frame of any type may have an `extra` value, such as a message context or a logical timestamp. It is plain data that
 * the transport must deliver with the payload.
 *
 * `send` validates and encodes (or copies) the payload before it returns, and throws `TROUPE_VALUE_REFUSED` if it
 * cannot. Sending to a node that is down is not an error. Such frames are returned through
 * `Kernel.departures.undelivered`, which validates the payload of a tell.
 */
export interface Transport {
  /**
   * Sends a frame.
   *
   * @returns false if the frame was accepted but the lane is full or the target is paused. The sender should then wait
   * for `onRoom`.
   */
  send(
    node: number,
    type: FrameType,
    kind: number,
    target: number,
    sender: number,
    correlation: number,
    deadline: Milliseconds,
    payload: unknown,
    extra: unknown,
  ): boolean;
  /** Publishes buffered frames. Called at the end of a turn, and before slow work. */
  flush(): void;
  /** @internal Keeps `send` from publishing a lone message. Call the result after each `send` to publish it. */
  deferEarlyFlush?(): () => void;
  /** @internal Reports that a leader has passed a request on to followers on other threads, which will answer soon. */
  expectQuorum?(): void;
  /** Returns whether the lane to the node has free capacity, and the node has not paused the actor `target`. */
  hasRoom(node: number, target?: number): boolean;
  /** Returns false only if the node has read every tell and ask from this one. */
  hasUnread?(node: number): boolean;
  /** Returns false only if this node has read every tell and ask from that one, which is in the same process. */
  hasInbound?(node: number): boolean;
  /** Calls `resume` once, when `hasRoom` has become true or the node is gone. */
  onRoom(node: number, resume: () => void, target?: number): void;
  /**
   * Returns the backlog of the lane for tells and asks. Without it, a full mailbox on that node blocks the whole lane,
   * and a full lane rejects messages from outside an actor.
   */
  backlogOf?(node: number): Backlog | undefined;
}

/** Everything that a kernel needs from its environment. */
export interface Host {
  /** The source of time. */
  readonly clock: Clock;
  /** The scheduler for microtasks and immediates. */
  readonly turns: Turns;
  /** The source of randomness. */
  readonly choose: Choose;
  /** Implements `Context.buggify`. Only the simulator provides it. */
  buggify?(label: string): boolean;
  /** Tracks the current actor across `await`s. */
  readonly scope: AsyncScope;
  /** Identifies the types of values for the codec. */
  readonly inspector: ValueInspector;
  /** Receives the node's log records. */
  readonly log: Logger;
  /** Carries frames to other nodes. */
  readonly transport: Transport;
  /** The disk of the node's process. If it is absent, services use the machine's real disk. */
  readonly disk?: Disk;
  /** @internal Measures the node's memory. If it is absent, memory is unlimited. A simulation may replace it. */
  memory?: MemoryGauge;
  /** @internal Runs a full garbage collection on the node's thread, if the process allows that. Returns the used bytes of its heap. */
  collectGarbage?(): number;
  /** @internal Memory of `NAME_SLOTS_BYTES` that all nodes share. With it, they cache lookups of names. */
  nameSlots?: Int32Array;
  /** @internal Memory of `TOPIC_SLOTS_BYTES` that all nodes share. With it, publishers skip nodes without subscribers. */
  topicSlots?: Int32Array;
  /** Creates an alarm that calls `ring` when it is due. */
  alarm(ring: () => void): Alarm;
  /** Called just before each message's handler. */
  readonly witness?: (actor: Cell, kind: number) => void;
  /** Calls `drop` some time after a registered object is garbage collected. Deterministic hosts omit it. */
  readonly dropped?: Pick<FinalizationRegistry<{ drop(): void }>, 'register' | 'unregister'>;
  /** Imports a user's module, which registers its definitions. */
  load(url: string): Promise<unknown>;
}
