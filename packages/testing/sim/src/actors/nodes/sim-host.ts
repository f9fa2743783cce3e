/**
 * The `Host` for one incarnation of a simulated node. It uses virtual time, schedules turns and alarms as `World`
 * events, gets randomness from the chooser, and reaches other nodes through in-memory lanes.
 *
 * After a crash, continuations that still run have no effect outside the node.
 */
import * as util from 'node:util';
import {
  type Alarm,
  type AsyncScope,
  asyncScope,
  type Broker,
  type Cell,
  type Choose,
  type Clock,
  DATA,
  FrameType,
  type Host,
  type Kernel,
  type Logger,
  laneOf,
  loggerOf,
  REPLY,
  Stat,
  type Transport,
} from '@troupe/actors';
import { valueInspector } from '@troupe/codec';
import type { DiskView } from '../../disk/disk-view.ts';
import type { NodeClock } from '../../world/node-clock.ts';
import type { World } from '../../world/world.ts';
import { type Cluster, type PlannedEvent, TIMER, WAKES } from './cluster.ts';
import { Lane } from './lane.ts';
import { RedeliveryLane } from './redelivery-lane.ts';

/** The initial reading of the monotonic clock. It is not 0, because 0 means "no deadline". */
const EPOCH_MONOTONIC = 1_000_000;
/** 2024-01-01T00:00:00Z, for wall clocks. */
const EPOCH_WALL = 1_704_067_200_000;

/** As on threads, a lane publishes frames in batches of this size, and the remainder at the end of a turn. */
const BATCH_FRAMES = 32;

const scope = asyncScope();
const inspector = valueInspector(util);

/** The connection to one incarnation of another node. */
interface Peer {
  readonly host: SimHost;
  readonly lanes: readonly [data: Lane, reply: Lane];
}

export class SimHost implements Host {
  readonly cluster: Cluster;
  readonly world: World;
  readonly index: number;
  readonly name: string;
  /** The name in traces and reports. It starts with the name of the process, if there are several. */
  readonly label: string;
  /** Identifies the simulated thread. The main nodes of all systems in a process share one. */
  thread: object = this;
  /** The incarnation number, starting at 1. */
  readonly life: number;
  readonly log: Logger;
  readonly scope: AsyncScope = {
    ...scope,
    watch: (begins, ran) => {
      const end = scope.watch(begins, ran);
      this.cleanups.add(end);
      return () => {
        this.cleanups.delete(end);
        end();
      };
    },
  };
  readonly inspector = inspector;
  readonly clock: Clock;
  readonly turns = {
    soon: (run: () => void): void => this.cluster.soon(this, run),
    // Each time slice takes a tick, so that actors messaging in a loop cannot stall virtual time.
    later: (run: () => void): void => void this.cluster.plan(this, this.world.now + 1, 'slice', run),
  };
  transport: Transport;
  /** Set by the cluster or its process, right after construction. */
  disk!: DiskView;
  /** Set by the process, in a simulation of several processes. */
  declare broker: Broker;
  /** The virtual time at which the thread's latest computation ends. See `useCpu`. */
  computesUntil = 0;
  /** `false` once the node has crashed. */
  isAlive = true;
  /**
   * Whether handlers that were awaiting are suspected of the crash: no handler was running, and the node was not
   * killed.
   */
  blamesWaiting = false;
  /** Notices from main about other nodes that are still in flight. */
  readonly notices: (() => void)[] = [];
  /** The live actors on this node, oldest first. */
  readonly actors = new Set<Cell>();
  /** Undefined until the node has started. */
  private started: Kernel | undefined = undefined;
  /** Run when the node crashes. All incarnations share a real thread, so their resources must be freed explicitly. */
  private readonly cleanups = new Set<() => void>();
  private readonly peers: (Peer | undefined)[] = [];
  /** Redelivery lanes whose reader is restarting. */
  private readonly waiting = new Map<number, RedeliveryLane>();
  /** Lanes from dead nodes that still hold frames because mailboxes here were full. */
  private readonly deadLanes = new Map<number, Lane[]>();
  /** The number of unpublished frames per lane from the last turn, in the order that the lanes are published. */
  private readonly written = new Map<Lane, number>();
  private isTurnOver = false;
  private readonly labels = new Map<string, string>();
  private readonly nodeClock: NodeClock;

  /** An arrow function, because callers detach it from the host. */
  readonly choose: Choose = (label, n) => {
    let named = this.labels.get(label);
    if (named === undefined) this.labels.set(label, (named = `${this.label} ${label}`));
    return this.world.choose(named, n);
  };

  constructor(cluster: Cluster, index: number, life: number, clock: NodeClock) {
    this.cluster = cluster;
    this.world = cluster.world;
    this.index = index;
    this.name = cluster.names[index] as string;
    const { process } = cluster.options;
    this.label = process === undefined ? this.name : `${process.name}/${this.name}`;
    this.life = life;
    this.nodeClock = clock;
    const now = (): number => EPOCH_MONOTONIC + clock.read(this.localTime);
    this.clock = { now, wall: () => now() - EPOCH_MONOTONIC + EPOCH_WALL + (process?.wallShift ?? 0) };
    this.log = loggerOf(
      (level) => (fields, text) => cluster.logged({ at: cluster.world.now, node: this.label, level, fields, text }),
    );
    this.transport = {
      send: (node, type, kind, target, sender, correlation, deadline, payload, extra) => {
        if (!this.isAlive) return true;
        cluster.mustBeWithin(this);
        const lane = this.peers[node]?.lanes[laneOf(type)] ?? this.laneThatWaits(node, type);
        if (lane !== undefined) return lane.send(type, kind, target, sender, correlation, deadline, payload, extra);
        this.kernel.departures.undelivered(index, node, type, kind, target, sender, correlation, payload);
        return true;
      },
      flush: () => {
        if (this.isTurnOver) this.published();
        this.isTurnOver = true;
      },
      hasRoom: (node, target) => this.dataLane(node)?.backlog.hasRoom(target) ?? true,
      onRoom: (node, resume, target) => {
        const backlog = this.dataLane(node)?.backlog;
        if (backlog === undefined || backlog.hasRoom(target)) this.turns.soon(resume);
        else backlog.onRoom(resume, target);
      },
      hasInbound: (node) => this.deadLanes.has(node) || this.peers[node]?.host.dataLane(index)?.isQuiet !== true,
      backlogOf: (node) => this.dataLane(node)?.backlog,
    };
  }

  /** The virtual time on this thread, which is ahead of the world's after a computation in the current event. */
  get localTime(): number {
    return Math.max(this.world.now, this.computesUntil);
  }

  get kernel(): Kernel {
    return this.started as Kernel;
  }

  get isStarted(): boolean {
    return this.started !== undefined;
  }

  get laneBytes(): number {
    return this.cluster.options.laneBytes;
  }

  start(kernel: Kernel): void {
    this.started = kernel;
  }

  /** Tracks actors starting and stopping on this node. */
  observe(event: {
    readonly type: string;
    readonly actor?: { readonly cell?: Cell | undefined; readonly node: string };
  }): void {
    const cell = event.actor?.cell;
    if (cell?.kernel !== this.started || cell === undefined) return;
    if (event.type === 'started') this.actors.add(cell);
    else if (event.type === 'stopped') this.actors.delete(cell);
  }

  buggify(label: string): boolean {
    return this.cluster.buggify.ask(label);
  }

  alarm(ring: () => void): Alarm {
    return new SimAlarm(this, ring);
  }

  /** Resolves after `ticks` ticks. The wake-up is a node event, so the shrinker cannot remove it as a client action. */
  sleep(ticks: number): Promise<void> {
    return new Promise((resolve) => void this.cluster.plan(this, this.world.now + ticks, WAKES, resolve));
  }

  /** Converts a time on this node's clock to virtual time. */
  whenShows(at: number): number {
    const left = at - this.clock.now();
    const late = this.cluster.options.defect?.lateTimers ?? 0;
    return this.localTime + late + (left <= 0 ? 0 : Math.ceil(this.nodeClock.duration(left)));
  }

  witness = (actor: Cell, kind: number): void => this.cluster.handles(actor, kind);

  /** Unless the process has its own modules, all definitions are already in this thread. */
  load(url: string): Promise<unknown> {
    const importing = this.cluster.options.process?.modules?.of(this).import(url);
    return importing?.then(({ namespace }) => namespace) ?? Promise.resolve();
  }

  // --- other nodes

  connect(other: SimHost): void {
    const kept = this.waiting.get(other.index);
    this.waiting.delete(other.index);
    const data = kept ?? this.newDataLane(other);
    this.peers[other.index] = { host: other, lanes: [data, new Lane(this, other, REPLY)] };
    kept?.attach(other);
    // Frames that the other node sent before this connection existed have been waiting.
    for (const lane of other.lanesTo(this)) this.cluster.resume(lane);
  }

  /**
   * Disconnects a dead incarnation of another node. Its published frames are still delivered, before any from its next
   * incarnation. `isFinal` means that the node will not restart.
   *
   * @returns The number of messages lost in either direction.
   */
  disconnect(other: SimHost, isFinal: boolean): number {
    const peer = this.peers[other.index];
    let lost = 0;
    if (peer?.host === other) {
      this.peers[other.index] = undefined;
      lost += this.adoptDeadLanes(other.index, other.lanesTo(this));
    }
    for (const lane of peer?.host === other ? peer.lanes : []) {
      if (lane instanceof RedeliveryLane) {
        lane.detach();
        this.waiting.set(other.index, lane);
      } else lost += lane.close();
    }
    if (isFinal) {
      this.waiting.get(other.index)?.giveUp(this.kernel);
      this.waiting.delete(other.index);
    }
    return lost;
  }

  /** Takes over lanes from a dead node. They are read before any frames from its next incarnation. */
  inherit(from: number, lanes: readonly Lane[]): void {
    this.countLost(this.adoptDeadLanes(from, lanes));
  }

  /** This node's outgoing redelivery lanes. */
  get redeliveryLanes(): readonly RedeliveryLane[] {
    const lanes = [...this.waiting.values(), ...this.peers.map((peer) => peer?.lanes[DATA])];
    return lanes.filter((lane) => lane instanceof RedeliveryLane);
  }

  lanesTo(other: SimHost): readonly Lane[] {
    const peer = this.peers[other.index];
    return peer?.host === other ? peer.lanes : [];
  }

  /** Returns whether this node currently accepts frames from the lane. */
  reads(lane: Lane): boolean {
    if (!this.isAlive || this.started === undefined) return false;
    const legacy = this.deadLanes.get(lane.from.index);
    if (legacy?.includes(lane)) {
      this.countLost(this.readDeadLanes(lane.from.index));
      return false;
    }
    if (this.peers[lane.from.index]?.host !== lane.from) return false;
    return lane.kind === REPLY || legacy === undefined;
  }

  /** Marks the node as crashed. Other nodes are notified later. */
  crash(isOrdered = false): void {
    this.blamesWaiting = !isOrdered && this.started?.stats[Stat.Serving] !== 1;
    this.isAlive = false;
    for (const cleanup of this.cleanups) cleanup();
    this.cleanups.clear();
  }

  /** Calls `cleanup` when the node crashes or exits. */
  onCrash(cleanup: () => void): void {
    this.cleanups.add(cleanup);
  }

  /** Counts a frame written in the current turn. */
  wrote(lane: Lane): void {
    if (this.isTurnOver) this.written.clear();
    this.isTurnOver = false;
    this.written.set(lane, ((this.written.get(lane) ?? 0) + 1) % BATCH_FRAMES);
  }

  /** Called when the node starts another event, by which time its last turn has been fully published. */
  published(): void {
    // Clearing a map allocates, even if it is empty.
    if (this.written.size > 0) this.written.clear();
    this.isTurnOver = false;
  }

  /**
   * Drops the frames that a crash in the last turn left unpublished. The crash may have come before, during or after
   * publishing.
   */
  loseUnpublished(): void {
    const isServing = this.started?.stats[Stat.Serving] === 1;
    if (isServing && this.isTurnOver) return;
    const written = [...this.written].filter(([, count]) => count > 0);
    const left = written.slice(written.findLastIndex(([lane, count]) => !lane.hasUnread(count)) + 1);
    if (left.length === 0) return;
    const lost = isServing ? left.length : this.choose('lanes not published', left.length + 1);
    for (const [lane, count] of left.slice(left.length - lost)) lane.unpublish(count);
  }

  private newDataLane(other: SimHost): Lane {
    const redelivery = other.index === 0 ? 'none' : this.cluster.options.redeliver(other.name);
    return redelivery === 'none' ? new Lane(this, other, DATA) : new RedeliveryLane(this, other, redelivery);
  }

  private dataLane(node: number): Lane | undefined {
    return this.peers[node]?.lanes[DATA] ?? this.waiting.get(node);
  }

  /** Only tells wait for a restarting node. Asks fail instead. */
  private laneThatWaits(node: number, type: FrameType): Lane | undefined {
    return type === FrameType.Tell ? this.waiting.get(node) : undefined;
  }

  /** Queues and reads a dead node's lanes. @returns the number of messages it wrote but never published. */
  private adoptDeadLanes(from: number, lanes: readonly Lane[]): number {
    const legacy = [...(this.deadLanes.get(from) ?? []), ...lanes];
    if (legacy.length > 0) this.deadLanes.set(from, legacy);
    return this.readDeadLanes(from);
  }

  private readDeadLanes(from: number): number {
    const legacy = this.deadLanes.get(from);
    let lost = 0;
    if (legacy === undefined) return lost;
    for (let lane = legacy[0]; lane !== undefined; lane = legacy[0]) {
      if (!lane.readToEnd()) return lost;
      lost += lane.settle();
      legacy.shift();
    }
    this.deadLanes.delete(from);
    for (const lane of this.peers[from]?.host.lanesTo(this) ?? []) this.cluster.resume(lane);
    return lost;
  }

  private countLost(messages: number): void {
    if (messages > 0) this.kernel.deadLetters.count('lost-with-node', messages);
  }
}

/** The alarm that drives a node's timers. */
class SimAlarm implements Alarm {
  private readonly host: SimHost;
  private readonly ring: () => void;
  private event: PlannedEvent | undefined = undefined;

  constructor(host: SimHost, ring: () => void) {
    this.host = host;
    this.ring = ring;
  }

  set(at: number): void {
    this.clear();
    if (at === Number.POSITIVE_INFINITY) return;
    const { host } = this;
    this.event = host.cluster.plan(host, host.whenShows(at), TIMER, this.ring);
  }

  clear(): void {
    if (this.event !== undefined) this.event.isCancelled = true;
    this.event = undefined;
  }
}
