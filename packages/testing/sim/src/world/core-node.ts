/**
 * A simulated node that runs a core. It hosts the core's driver, and keeps a disk and a clock across incarnations.
 *
 * A crash keeps all acknowledged records and a chosen prefix of the unacknowledged ones. Records are atomic
 * (`CoreShape.Record`), so a torn write is modeled as losing that record and all later ones.
 */
import {
  assertDefined,
  type Brand,
  type Core,
  CoreDriver,
  type CoreShape,
  clonePlain,
  type DriverHost,
  type NodeId,
  type RequestId,
  type Ticks,
} from '@troupe/protocol';
import { DELAY } from '../choices/priority-chooser.ts';
import type { DiskFaults } from '../faults.ts';
import type { NodeView, Occurrence } from '../view.ts';
import { InternalAct } from './acts.ts';
import type { Buggify } from './buggify.ts';
import { Applied, DiskWrite, RequestArrival, Timeout } from './core-events.ts';
import type { WorldEvent } from './event-queue.ts';
import { applyCommand, rejectLowerLayerRequest } from './machine.ts';
import type { NodeClock } from './node-clock.ts';
import type { World } from './world.ts';

/** The number of durable records that may accumulate before they are folded. */
const UNFOLDED_MAX = 1_000;

export interface CoreNodeSetup<S extends CoreShape> {
  readonly index: number;
  readonly id: NodeId;
  readonly core: Core<S>;
  readonly options: S['Options'];
  readonly machine: ((self: NodeId) => (command: S['Command']) => S['Result']) | undefined;
  /** The initial contents of the disk. */
  readonly records: readonly S['Record'][];
  readonly world: World;
  readonly clock: NodeClock;
  readonly disk: DiskFaults;
  readonly buggify: Buggify;
  /** Called for each message the node sends. */
  readonly send: (from: CoreNode<S>, to: NodeId, message: S['Message']) => void;
  /** Called for each externally visible occurrence. */
  readonly observe: (occurrence: Occurrence<S>) => void;
  /** Called after the first step of each incarnation. */
  readonly onStarted?: () => void;
}

export class CoreNode<S extends CoreShape> implements NodeView<S> {
  readonly index: number;
  readonly id: NodeId;
  readonly world: World;
  readonly clock: NodeClock;
  isUp = false;
  isCorrect = true;
  isByzantine = false;
  /** A Byzantine node may get another core before it starts. */
  core: Core<S>;
  steps = 0;
  /** The incarnation number, starting at 1. */
  incarnation = 0;
  /** The time at which this incarnation began. */
  startedAt = 0;
  /** The number of the world's event in which a write of the node last completed. */
  writtenIn = -1;
  /** The number of the world's event in which a timer of the node last fired. */
  timedOutIn = -1;
  /** The number of client requests that this incarnation has not answered. */
  unanswered = 0;
  /** The node is busy and handles no events until this time. */
  freeAt = 0;
  /** How many ticks each event keeps the node busy. */
  stepTicks = 0;
  /** Totals over all incarnations. */
  lostRecords = 0;
  failedWrites = 0;
  /** Why the core has ignored its last message, if this incarnation had not given that reason before. */
  newIgnoreReason: string | undefined;
  /** While set, every write fails. */
  isDiskFull = false;
  /** Called once, when the node next writes a record. */
  onWrite: (() => void) | undefined;
  readonly #setup: CoreNodeSetup<S>;
  readonly #diskLabel: string;
  #driver: CoreDriver<S> | undefined;
  #machine: ((command: S['Command']) => S['Result']) | undefined;
  #timers = new Map<number, WorldEvent>();
  /** The durable state is this folded value plus the later records in `#records`. */
  #folded: S['Durable'] | undefined;
  #records: S['Record'][];
  /** Unacknowledged records, oldest first. */
  #unsynced: { readonly sequence: number; readonly record: S['Record'] }[] = [];
  #diskFreeAt = 0;
  /** While set, no new write completes. It ends with a crash. */
  #isStalled = false;
  #isHeld = false;
  /** Events that arrived while the node was paused or busy, oldest first. */
  #backlog: WorldEvent[] = [];
  #disk: DiskFaults;
  readonly #host: DriverHost<S> = {
    choose: (label, n) => this.world.choose(label, n),
    buggify: (label) => this.#setup.buggify.ask(label),
    send: (to, message) => this.#setup.send(this, to, message),
    setTimer: (ticket, delay) => this.#setTimer(ticket, delay),
    cancelTimer: (ticket) => this.#cancelTimer(ticket),
    persist: (sequence, record) => this.#persist(sequence, record),
    apply: (command, token) => this.#apply(command, token),
    reply: (id, reply) => {
      this.unanswered--;
      this.#setup.observe({ kind: 'reply', node: this.id, id, reply });
    },
    indicate: (indication) => this.#setup.observe({ kind: 'indication', node: this.id, indication }),
    request: () => rejectLowerLayerRequest(this.core),
  };

  constructor(setup: CoreNodeSetup<S>) {
    this.#setup = setup;
    this.core = setup.core;
    this.index = setup.index;
    this.id = setup.id;
    this.world = setup.world;
    this.clock = setup.clock;
    this.#disk = setup.disk;
    this.#records = clonePlain([...setup.records]);
    this.#diskLabel = `${DELAY}disk ${setup.id}`;
  }

  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** `false` until the core has initialized, which fails if it rejects its options. */
  get hasState(): boolean {
    return this.#driver !== undefined;
  }

  get state(): S['State'] {
    return assertDefined(this.#driver, 'a node that was started').state;
  }

  get durable(): S['Durable'] | undefined {
    const { fold } = this.core;
    for (const record of this.#records) this.#folded = fold?.(this.#folded, record);
    this.#records = [];
    return this.#folded;
  }

  /** The node's local time. */
  get now(): Ticks {
    return this.clock.read(this.world.now) as Ticks;
  }

  /** Starts a new incarnation from the durable state. */
  start(): void {
    const { options, machine, observe } = this.#setup;
    this.incarnation++;
    this.startedAt = this.world.now;
    this.unanswered = 0;
    this.steps++;
    this.isUp = true;
    this.freeAt = this.world.now;
    this.#diskFreeAt = this.world.now;
    this.#timers = new Map();
    this.#machine = machine?.(this.id);
    const isRestart = this.incarnation > 1;
    if (isRestart) observe({ kind: 'restart', node: this.id });
    this.#driver = new CoreDriver(this.core, options, this.#host, clonePlain(this.durable));
    this.#driver.start(this.now, isRestart || this.#setup.records.length > 0);
    this.#setup.onStarted?.();
  }

  crash(): void {
    this.steps++;
    this.isUp = false;
    this.isCorrect = false;
    this.#isHeld = false;
    this.freeAt = this.world.now;
    for (const timer of this.#timers.values()) timer.isCancelled = true;
    // Events that arrived but were not handled are lost with the process.
    for (const event of this.#backlog) event.isCancelled = true;
    this.#backlog = [];
    const lost = this.#unsynced.length > 0 ? this.#countLost() : 0;
    this.lostRecords += lost;
    this.#keep(this.#unsynced.length - lost);
    this.#unsynced = [];
    this.#isStalled = false;
    this.#setup.observe({ kind: 'crash', node: this.id });
    if (lost > 0) this.world.tracer?.append(`, which loses ${lost} unsynced ${lost === 1 ? 'record' : 'records'}`);
  }

  /** Keeps all further writes unsynced until the next crash, which loses them. */
  stallDisk(): void {
    this.#isStalled = true;
  }

  #countLost(): number {
    const { length } = this.#unsynced;
    if (this.#isStalled) return length;
    return this.#disk.loseUnsynced ? this.world.choose(`records of ${this.id} that are lost`, length + 1) : 0;
  }

  /** Ends disk faults and slowness. */
  calm(): void {
    this.isDiskFull = false;
    this.#disk = { ...this.#disk, failurePerMille: 0 };
    this.resetSpeed();
  }

  /** Makes the node neither slow nor busy. */
  resetSpeed(): void {
    this.stepTicks = 0;
    this.freeAt = this.world.now;
    if (this.#backlog.length > 0 && !this.#isHeld) this.#wakeLater();
  }

  /** Pauses the node until `release`, as a long garbage collection or a sleeping laptop would. */
  hold(): void {
    this.#isHeld = true;
  }

  release(): void {
    this.#isHeld = false;
    if (this.#backlog.length > 0) this.#wakeLater();
  }

  /** Adds the event to the backlog if the node cannot handle it now. Returns whether it did. */
  defer(event: WorldEvent): boolean {
    const { now } = this.world;
    // Events for a node that is down are dropped. They must not wait for its restart.
    if (!this.isUp || (!this.#isHeld && this.freeAt <= now && this.#backlog.length === 0)) return false;
    this.#backlog.push(event);
    if (this.#backlog.length === 1 && !this.#isHeld) this.#wakeLater();
    return true;
  }

  #wakeLater(): void {
    this.world.at(this.freeAt, new InternalAct('wakes', this.id, () => this.#wake()));
  }

  /** Handles the oldest event in the backlog. */
  #wake(): void {
    if (this.#isHeld) return;
    if (this.freeAt > this.world.now) return this.#wakeLater();
    let event = this.#backlog.shift();
    while (event?.isCancelled === true) event = this.#backlog.shift();
    if (event === undefined) return;
    this.world.happen(event);
    if (this.#backlog.length > 0) this.#wakeLater();
  }

  deliver(from: NodeId, message: S['Message']): void {
    const driver = this.#driver;
    if (!this.isUp || driver === undefined) return;
    const { size } = driver.ignored;
    driver.message(this.now, from, message);
    this.newIgnoreReason = driver.ignored.size > size ? [...driver.ignored.keys()].at(-1) : undefined;
  }

  timeout(ticket: number): void {
    this.timedOutIn = this.world.events;
    this.#timers.delete(ticket);
    this.#driver?.timeout(this.now, ticket);
  }

  /** Completes a write. The disk writes in order, so all earlier records are durable by now. */
  written(sequence: number, failure: string | undefined): void {
    const oldest = this.#unsynced[0]?.sequence;
    // This completion was postponed, and a later one has already acknowledged the record.
    if (oldest === undefined || sequence < oldest) return;
    this.writtenIn = this.world.events;
    if (failure === undefined) {
      this.#keep(sequence - oldest + 1);
      this.#driver?.persisted(this.now, sequence);
      return;
    }
    if (sequence > oldest) {
      this.#keep(sequence - oldest);
      this.#driver?.persisted(this.now, sequence - 1);
    }
    this.failedWrites++;
    // A record whose write failed may still have reached the disk.
    if (this.world.choose(`failed record of ${this.id} survives`, 2) === 1) this.#keep(1);
    else this.#unsynced.shift();
    this.#driver?.persistFailed(this.now, sequence, failure);
  }

  applied(token: S['Token'], result: S['Result']): void {
    this.#driver?.applied(this.now, token, result);
  }

  request(id: RequestId, request: S['Request']): void {
    this.unanswered++;
    this.#setup.observe({ kind: 'request', node: this.id, id, request });
    this.#driver?.request(this.now, id, request);
  }

  /** Schedules the arrival of a client request as a separate event. */
  ask(id: Brand<number, 'RequestId'>, request: S['Request']): void {
    this.world.at(this.world.now, new RequestArrival(this, id, request));
  }

  /** Returns a timer's label for display. */
  timerText(ticket: number): string {
    for (const [label, timer] of this.#driver?.situation.timers ?? [])
      if (timer.ticket === ticket) return String(label);
    return String(ticket);
  }

  /** Makes the oldest `count` unacknowledged records durable. */
  #keep(count: number): void {
    for (const { record } of this.#unsynced.splice(0, count)) this.#records.push(record);
    if (this.#records.length > UNFOLDED_MAX) void this.durable;
  }

  #setTimer(ticket: number, delay: Ticks): void {
    const event = new Timeout<S>(this, ticket);
    this.#timers.set(ticket, event);
    this.world.at(this.world.now + this.clock.duration(delay), event);
  }

  #cancelTimer(ticket: number): void {
    const event = this.#timers.get(ticket);
    if (event !== undefined) event.isCancelled = true;
    this.#timers.delete(ticket);
  }

  #persist(sequence: number, record: S['Record']): void {
    const { delayMax, failurePerMille } = this.#disk;
    const { world } = this;
    // Copy the record, as encoding would. Otherwise later in-memory changes would become durable without being written.
    this.#unsynced.push({ sequence, record: clonePlain(record) });
    if (this.#isStalled) return;
    const delay = delayMax === 0 ? 0 : world.choose(this.#diskLabel, delayMax + 1);
    this.#diskFreeAt = Math.max(this.#diskFreeAt, world.now) + 1 + delay;
    const fails = failurePerMille > 0 && world.choose(`disk of ${this.id} fails`, 1_000) >= 1_000 - failurePerMille;
    const failure = this.isDiskFull ? 'no space left on the device' : fails ? 'input/output error' : undefined;
    world.at(this.#diskFreeAt, new DiskWrite(this, sequence, failure));
    const { onWrite } = this;
    this.onWrite = undefined;
    onWrite?.();
  }

  #apply(command: S['Command'], token: S['Token'] | undefined): void {
    const machine = assertDefined(
      this.#machine,
      'the simulation to define a machine, because its core applies commands',
    );
    const result = applyCommand(machine, command);
    this.#setup.observe({ kind: 'applied', node: this.id, command, result });
    if (token !== undefined) this.world.at(this.world.now, new Applied(this, token, result));
  }
}
