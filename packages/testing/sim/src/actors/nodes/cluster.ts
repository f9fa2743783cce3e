/**
 * Runs all nodes of a simulated actor system on one thread. All work on a node is an event in the `World`. While a node
 * is paused or starting, its events wait in order.
 */
import type { Cell, LogLevel, Redelivery } from '@troupe/actors';
import type { Occasion, Origin } from '../../choices/chooser.ts';
import type { SimDisk } from '../../disk/sim-disk.ts';
import type { ProcessModules } from '../../modules/thread-modules.ts';
import type { DrawnFaults } from '../../swarm.ts';
import { asynchronous } from '../../system-model.ts';
import type { EventDescription } from '../../trace.ts';
import { InternalAct } from '../../world/acts.ts';
import { Buggify } from '../../world/buggify.ts';
import { WorldEvent } from '../../world/event-queue.ts';
import { Links } from '../../world/links.ts';
import { drawDeviation, NodeClock } from '../../world/node-clock.ts';
import type { World } from '../../world/world.ts';
import type { EventLoop } from '../loop/event-loop.ts';
import type { HostDefect } from './host-defect.ts';
import type { Lane } from './lane.ts';
import { SimHost } from './sim-host.ts';

export interface ClusterOptions {
  /** The names of all nodes, starting with main. */
  readonly names: readonly string[];
  /** The faults chosen for this run. */
  readonly faults: DrawnFaults;
  /** The capacity of a lane in bytes. When it is full, messages wait in the sender's heap. */
  readonly laneBytes: number;
  /** Returns which messages are redelivered to a node after it restarts. The main node never restarts. */
  readonly redeliver: (node: string) => Redelivery;
  readonly defect: HostDefect | undefined;
  /** Called before each message is handled. */
  readonly watch: ((handling: Occasion) => void) | undefined;
  /** Whether the explorer chooses the delivery order. If so, messages take no time and each frame is its own event. */
  readonly isOrdered: boolean;
  /** The process that the nodes are threads of, in a simulation of several processes. */
  readonly process?: ClusterProcess;
  /** Shared by all processes. By default, the cluster has its own. */
  readonly buggify?: Buggify;
  /** The disk that the nodes share, if there is no `process` to provide one. */
  readonly disk?: SimDisk;
}

/** What the nodes of a process share. */
export interface ClusterProcess {
  readonly name: string;
  readonly clock: NodeClock;
  /** How far the wall clock has been set forward or back, in ticks. */
  readonly wallShift: number;
  /** Undefined unless the process has its own copies of the application's modules. */
  readonly modules: ProcessModules | undefined;
  /** Gives a new node its disk and broker client. */
  equip(host: SimHost): void;
  /** Holds the event if the process is paused. Returns whether it did. */
  defers(event: PlannedEvent): boolean;
  /** Called before an actor handles a message, in a traced run. */
  trace(actor: Cell, handling: Occasion): void;
  /** Replaces the cluster's own log. */
  logged(entry: LogEntry): void;
}

/** A log entry written by a simulated node. */
export interface LogEntry {
  /** The virtual time, in ticks. */
  readonly at: number;
  /** The name of the node. */
  readonly node: string;
  /** The log level. */
  readonly level: LogLevel;
  /** The structured fields. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** The log message, if any. */
  readonly text: string | undefined;
}

/** The number of log entries kept. Older ones are dropped. */
const LOGS_MAX = 1_000;

/** Appends an entry to a bounded log. */
export function appendLog(logs: LogEntry[], entry: LogEntry): void {
  logs.push(entry);
  if (logs.length > LOGS_MAX) logs.shift();
}

/** Event labels for an action of the program, the end of its sleep, and a node's timer. */
export const PROGRAM = 'program';
export const WAKES = 'wakes';
export const TIMER = 'timer';
/** The event label for work that one node schedules directly on another. */
export const TURN = 'turn';

/** An event on one node. */
export class PlannedEvent extends WorldEvent {
  readonly host: SimHost;
  readonly sort: string;
  readonly run: () => void;
  /** Whether other nodes can observe the event immediately. If so, it commutes with no other event. */
  isGlobal = false;
  /** For a delivery, the lane that carries the message. The explorer uses it to drop the message. */
  lane: Lane | undefined = undefined;
  /** For a delivery in a traced run, the message's id in the trace. */
  received: number | undefined = undefined;

  constructor(host: SimHost, sort: string, run: () => void) {
    super();
    this.host = host;
    this.sort = sort;
    this.run = run;
  }

  get origin(): Origin {
    return this.sort === PROGRAM ? 'client' : 'node';
  }

  label(): string {
    return `${this.host.label} ${this.sort}`;
  }

  describe(): EventDescription {
    const { host, sort, received } = this;
    const node = host.label as EventDescription['node'];
    if (received === undefined) return { node, kind: 'other', text: sort };
    const [text, from] = sort.split(' from ') as [string, EventDescription['node']];
    return { node, kind: 'deliver', text, received, ...(from === undefined ? {} : { from }) };
  }

  override defer(): boolean {
    return this.host.cluster.defers(this);
  }

  happen(): void {
    this.host.cluster.happen(this);
  }
}

/** Describes the message that is being handled. */
class Handling implements Occasion {
  readonly origin = 'node';
  actor: Cell | undefined = undefined;
  kind = 0;

  label(): string {
    const { actor, kind } = this;
    return `${actor?.ref} handling '${actor?.type.interface.kinds[kind] ?? 'a signal'}'`;
  }
}

export class Cluster {
  readonly world: World;
  readonly buggify: Buggify;
  readonly loop: EventLoop;
  readonly options: ClusterOptions;
  readonly names: string[];
  readonly logs: LogEntry[] = [];
  /** Called when code outside any actor throws, which would crash a real thread. */
  onThrown: (host: SimHost, error: unknown) => void = (_host, error) => {
    throw error;
  };
  /** Called when a node's code runs outside any event, which means that it awaited something real. */
  onEscape: (host: SimHost) => void = () => {};
  private readonly clocks: NodeClock[];
  private links: Links;
  private isHealed = false;
  /** The time until which each paused node stays paused. */
  private readonly paused = new Map<SimHost, number>();
  /** The extra ticks that each event takes on a slow node, by node index. */
  private readonly slowness = new Map<number, number>();
  private readonly busyUntil: number[];
  /** The waiting events of nodes that are paused or have not started. */
  private readonly held = new Map<SimHost, PlannedEvent[]>();
  private readonly handling = new Handling();

  constructor(world: World, loop: EventLoop, options: ClusterOptions) {
    this.world = world;
    this.buggify = options.buggify ?? new Buggify(world);
    this.loop = loop;
    this.options = options;
    this.names = [...options.names];
    this.clocks = options.names.map((name) => this.newClock(name));
    this.links = this.newLinks();
    this.busyUntil = options.names.map(() => 0);
  }

  /** Adds a node with the next index. */
  addNode(name: string): void {
    this.names.push(name);
    this.clocks.push(this.newClock(name));
    this.links = this.newLinks();
    this.busyUntil.push(0);
  }

  private newClock(name: string): NodeClock {
    if (this.options.process !== undefined) return this.options.process.clock;
    const { driftPerMillion, offsetMax } = this.options.faults.clocks;
    const drift = drawDeviation(this.world, `drift ${name}`, driftPerMillion);
    return new NodeClock(drift, drawDeviation(this.world, `offset ${name}`, offsetMax));
  }

  private newLinks(): Links {
    const { faults } = this.options;
    const links = new Links(this.world, this.names, asynchronous, faults.links, faults.delaySpread);
    if (this.isHealed) links.calm();
    return links;
  }

  newHost(index: number, life: number): SimHost {
    const host = new SimHost(this, index, life, this.clocks[index] as NodeClock);
    if (this.options.disk !== undefined) host.disk = this.options.disk.forHost(host);
    this.options.process?.equip(host);
    return host;
  }

  // --- events

  plan(host: SimHost, at: number, sort: string, run: () => void): PlannedEvent {
    const event = new PlannedEvent(host, sort, run);
    if (host.isAlive) this.world.at(at, event);
    return event;
  }

  /** Reports an escape if the node's code is running outside an event. */
  mustBeWithin(host: SimHost): void {
    if (!this.loop.isRunning) this.onEscape(host);
  }

  /** Runs a task within the current event if that event is on the same thread, or else as a new event. */
  soon(host: SimHost, run: () => void): void {
    if (!host.isAlive) return;
    this.mustBeWithin(host);
    if (this.loop.current?.thread === host.thread) this.loop.soon(() => this.guarded(host, run));
    else this.plan(host, this.world.now, TURN, run);
  }

  /** Holds or reschedules the event if its node cannot run it now. Returns whether it did. */
  defers(event: PlannedEvent): boolean {
    const { host } = event;
    // Released schedules of actor simulations contain the events of dead nodes.
    if (!host.isAlive) return this.options.process !== undefined;
    if (this.options.process?.defers(event)) return true;
    // The main thread runs code before it has a kernel.
    if ((!host.isStarted && host.index !== 0) || this.isPaused(host)) {
      this.held.getOrInsertComputed(host, () => []).push(event);
      return true;
    }
    const until = this.busyUntil[host.index] as number;
    if (until <= this.world.now) return false;
    this.world.at(until, event);
    return true;
  }

  happen(event: PlannedEvent): void {
    const { host } = event;
    if (!host.isAlive) return;
    const slowness = this.slowness.get(host.index);
    if (slowness !== undefined) this.busyUntil[host.index] = this.world.now + slowness;
    this.world.mix(host.index);
    this.enter(host, event.run);
  }

  /** Runs a function immediately as the given node. */
  enter(host: SimHost, run: () => void): void {
    this.loop.current = host;
    host.published();
    this.guarded(host, run);
  }

  /** Called before an actor handles a message. */
  handles(actor: Cell, kind: number): void {
    const { world, handling } = this;
    world.mix(actor.serial);
    world.mix(kind);
    handling.actor = actor;
    handling.kind = kind;
    this.options.watch?.(handling);
    if (world.tracer !== undefined) this.options.process?.trace(actor, handling);
  }

  /** Releases the events that waited while the node was starting or paused. */
  goesOn(host: SimHost): void {
    const held = this.held.get(host) ?? [];
    this.held.delete(host);
    for (const event of held) this.world.at(this.world.now, event);
  }

  logged(entry: LogEntry): void {
    if (this.options.process === undefined) appendLog(this.logs, entry);
    else this.options.process.logged(entry);
  }

  // --- lanes

  /** Chooses the arrival time of a frame sent now. */
  arrivalOf(from: SimHost, to: SimHost): number {
    return this.options.isOrdered ? this.world.now : this.links.arrival(from.index, to.index);
  }

  arrives(lane: Lane, at: number, traced: number | undefined): PlannedEvent {
    const { isOrdered } = this.options;
    const event = this.plan(lane.to, at, lane.arrivalSort, () => lane.arrive(isOrdered ? 1 : undefined));
    event.received = traced;
    event.lane = lane;
    return event;
  }

  /** Resumes delivery on a lane that was blocked. */
  resume(lane: Lane): void {
    if (!this.options.isOrdered) this.plan(lane.to, this.world.now, lane.arrivalSort, () => lane.arrive());
    else for (let left = lane.unread; left > 0; left--) this.arrives(lane, this.world.now, undefined);
  }

  /** Notifies the sender that a lane has free capacity again. */
  room(lane: Lane): void {
    this.plan(lane.from, this.world.now + 1, `room to ${lane.to.label}`, () => lane.drain());
  }

  // --- faults

  /** Pauses a node for `ticks` ticks. Its events wait. */
  pause(host: SimHost, ticks: number): void {
    const until = this.world.now + ticks;
    if (until <= (this.paused.get(host) ?? 0)) return;
    this.paused.set(host, until);
    const end = (): void => {
      if (!this.isPaused(host)) this.goesOn(host);
    };
    this.world.at(until, new InternalAct(`${host.name} goes on`, undefined, end));
  }

  /** Returns whether the node is alive, started and not paused. */
  runs(host: SimHost): boolean {
    return host.isAlive && host.isStarted && !this.isPaused(host);
  }

  isPaused(host: SimHost): boolean {
    return (this.paused.get(host) ?? 0) > this.world.now;
  }

  /** Makes each event on the node take `ticks` ticks. 0 restores full speed. */
  slow(index: number, ticks: number): void {
    if (ticks === 0) this.slowness.delete(index);
    else this.slowness.set(index, ticks);
  }

  /** Ends all pauses and slowness, and makes frames arrive quickly. */
  heal(): void {
    this.slowness.clear();
    this.isHealed = true;
    this.links.calm();
    const paused = [...this.paused.keys()];
    this.paused.clear();
    for (const host of paused) this.goesOn(host);
  }

  private guarded(host: SimHost, run: () => void): void {
    if (!host.isAlive) return;
    try {
      run();
    } catch (error) {
      this.onThrown(host, error);
    }
  }
}
