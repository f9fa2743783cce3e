/**
 * One node: its actors, what runs them, and its side of every conversation with other nodes.
 *
 * The same on every host. It takes clock, turns, randomness, async scope and transport from the host, and nothing else
 * from the world. A host hands it frames by `arrivals.receive`, and tells it of nodes by `nodeUp` and `nodeDown`.
 */

import { Copier, share } from '@troupe/codec';
import { isTroupeError } from '@troupe/protocol';
import { Asks } from './ask/asks.ts';
import { Deadlines } from './ask/deadlines.ts';
import { Probes } from './ask/probes.ts';
import type { Causality } from './causal/causality.ts';
import { StampedArrivals } from './causal/stamped-arrivals.ts';
import { type Cell, HELD, type Origin } from './cell.ts';
import { Chain } from './chain.ts';
import { Compute } from './compute/compute.ts';
import { CurrentActor } from './current-actor.ts';
import { DeadLetters } from './dead-letters/dead-letters.ts';
import { Dispatcher } from './dispatcher.ts';
import { actorError } from './errors.ts';
import type { Host, Milliseconds } from './host.ts';
import { type KernelOptions, kernelOptions } from './kernel-options.ts';
import type { Suspension } from './lifecycle/incarnation.ts';
import { Lifecycle } from './lifecycle/lifecycle.ts';
import { SHUTDOWN } from './lifecycle/reason.ts';
import { Spawning } from './lifecycle/spawning.ts';
import { Admission } from './mailbox/admission.ts';
import type { Held } from './mailbox/held.ts';
import { Followed } from './naming/followed.ts';
import { Names } from './naming/names.ts';
import { Receptionist } from './naming/receptionist.ts';
import { Topics } from './naming/topics.ts';
import { Arrivals } from './nodes/arrivals.ts';
import { Control } from './nodes/control.ts';
import { controlHandlers } from './nodes/control-handlers.ts';
import { Departures } from './nodes/departures.ts';
import { Nodes } from './nodes/nodes.ts';
import { RECOVERY_MAX, Recovery } from './nodes/recovery.ts';
import { RefTable, UNKNOWN } from './nodes/ref-table.ts';
import { Refusals } from './nodes/refusals.ts';
import { HOME } from './nodes/wire.ts';
import { Observers } from './observers/observers.ts';
import type { ActorRef } from './ref.ts';
import { tell } from './send.ts';
import { Restoring } from './snapshot/restoring.ts';
import { Snapshots } from './snapshot/snapshots.ts';
import { Stat, type StatsBlock, statsBlock } from './stats.ts';
import { Streams } from './stream/streams.ts';
import type { Child } from './supervision/family.ts';
import { Links } from './supervision/links.ts';
import { Monitors } from './supervision/monitors.ts';
import type { ChildPolicy } from './supervision/policy.ts';
import { RemoteChildren } from './supervision/remote-children.ts';
import { Root } from './supervision/root.ts';
import { Supervisor } from './supervision/supervisor.ts';
import { Timers } from './timers.ts';

/** How long the time of a batch is taken for the present one. */
const BATCH_TIME_AGE: Milliseconds = 1;

export interface KernelSetup {
  /** This node's place among the nodes; 0 is home: the node of the program that made the system. */
  readonly index: number;
  /** Names of all nodes, by index. */
  readonly nodes: readonly string[];
  readonly options?: Partial<KernelOptions>;
  /** Memory for the counters that outlives the node. */
  readonly stats?: ArrayBufferLike;
  /** The first id to export; above all that an earlier life of this node gave out. */
  readonly firstId?: number;
  /** Nodes whose actors have children here to start again: a restarted node waits for them. */
  readonly recoverFrom?: readonly number[];
  /** Where the system has a clock, or records. */
  readonly causality?: Causality | undefined;
}

export class Kernel {
  declare readonly host: Host;
  declare readonly index: number;
  declare readonly name: string;
  declare readonly options: KernelOptions;
  declare readonly stats: StatsBlock;
  declare readonly causality: Causality | undefined;
  declare readonly current: CurrentActor;
  declare readonly dispatcher: Dispatcher;
  declare readonly admission: Admission;
  declare readonly timers: Timers;
  declare readonly deadlines: Deadlines;
  declare readonly asks: Asks;
  declare readonly lifecycle: Lifecycle;
  declare readonly spawning: Spawning;
  declare readonly links: Links;
  declare readonly monitors: Monitors;
  declare readonly followed: Followed;
  declare readonly streams: Streams;
  declare readonly topics: Topics;
  declare readonly names: Names;
  declare readonly receptionist: Receptionist;
  declare readonly deadLetters: DeadLetters;
  declare readonly remoteChildren: RemoteChildren;
  declare readonly control: Control;
  declare readonly refs: RefTable;
  declare readonly nodes: Nodes;
  declare readonly probes: Probes;
  declare readonly recovery: Recovery;
  declare readonly arrivals: Arrivals;
  declare readonly departures: Departures;
  declare readonly observers: Observers;
  declare readonly root: Root;
  declare readonly compute: Compute;
  declare readonly refusals: Refusals;
  declare readonly snapshots: Snapshots;
  declare readonly restoring: Restoring;
  /** Those whose async handlers have not settled. */
  readonly suspended = new Chain<Suspension>();
  /** What stands in the flags of an actor that no snapshot has yet to record (`MARKS`). */
  marks = 0;
  /** Actors whose supervisor is on another node. */
  readonly guests = new Chain<Child>();
  /** By when all actors are to have ended: the system drains. */
  endsBy: Milliseconds = Number.POSITIVE_INFINITY;
  /** Whose handler runs, until its first await: read by every send. */
  running: Cell | undefined = undefined;
  /** Whose handler is on the stack, also while it calls what runs in another's name or in nobody's. */
  onStack: Cell | undefined = undefined;
  /** What is `running` is no handler, but a hook or a timer in an actor's name: it answers nobody. */
  isStandingIn = false;
  /** Async handlers under way, and what may have been left of others: while there is none, no send looks into the async scope. */
  asyncHandlers = 0;
  /** An async handler has run: from now on, what it began may call from its scope. */
  hasCarried = false;
  /** What one has just returned, for who suspends its actor. */
  lastCarried: unknown = undefined;
  declare private readonly copier: Copier;

  constructor(host: Host, setup: KernelSetup) {
    this.host = host;
    this.index = setup.index;
    this.name = setup.nodes[setup.index] ?? `node-${setup.index}`;
    this.options = kernelOptions(setup.options);
    this.stats = statsBlock(setup.stats);
    this.causality = setup.causality;
    this.causality?.bind(this);
    this.dispatcher = new Dispatcher(this);
    this.timers = new Timers(host, this.dispatcher.whileDue);
    this.deadlines = new Deadlines(this.timers);
    this.asks = new Asks(this);
    this.refs = new RefTable(this, setup.firstId ?? 1);
    this.copier = new Copier({ inspector: host.inspector, references: this.refs });
    this.current = new CurrentActor(this);
    this.admission = new Admission(this);
    this.lifecycle = new Lifecycle(this, setup.firstId ?? 1);
    this.spawning = new Spawning(this);
    this.links = new Links(this);
    this.monitors = new Monitors(this);
    this.followed = new Followed(this);
    this.streams = new Streams(this);
    this.topics = new Topics(this);
    this.names = new Names(this);
    this.receptionist = new Receptionist(this);
    this.deadLetters = new DeadLetters(this);
    this.remoteChildren = new RemoteChildren(this);
    this.control = new Control(this, controlHandlers(this));
    this.nodes = new Nodes(this, setup.nodes);
    this.probes = new Probes(this);
    this.arrivals = setup.causality === undefined ? new Arrivals(this) : new StampedArrivals(this, setup.causality);
    this.departures = new Departures(this);
    this.observers = new Observers(this);
    this.root = new Root(this);
    this.compute = new Compute(this);
    this.refusals = new Refusals(this);
    this.snapshots = new Snapshots(this);
    this.restoring = new Restoring(this);
    this.recovery = new Recovery(this, setup.firstId ?? 1, setup.recoverFrom ?? []);
    this.causality?.begin(this);
  }

  // --- values and refs

  /** @throws TROUPE_VALUE_REFUSED */
  copy<T>(value: T, root: string): T {
    return this.copier.copy(value, root);
  }

  /** For what goes to another node later: what it moves is taken now, and still moved then. @throws TROUPE_VALUE_REFUSED */
  copyToSend<T>(value: T, root: string): T {
    return this.copier.copyToSend(value, root);
  }

  exported(id: number): Cell | undefined {
    return this.refs.exported(id);
  }

  /** A ref to what this node once exported, or never did. */
  deadRef(id: number): ActorRef {
    return this.refs.dead(id);
  }

  // --- sending

  /** Never throws: what finds no room goes to the dead letters. The payload is the actor's own. */
  tellUnattended(cell: Cell, kind: number, payload: unknown, origin?: Origin): void {
    try {
      cell.deliver(kind, payload, origin);
    } catch {
      if ((kind & HELD) !== 0) (origin as Held).end();
      this.deadLetters.add(cell.ref, kind, payload, 'overflow', origin);
    }
  }

  tellAgain(target: ActorRef, kind: number, payload: unknown): void {
    try {
      tell(target, kind, payload);
    } catch (refused) {
      if (!isTroupeError(refused, 'TROUPE_VALUE_REFUSED')) this.deadLetters.add(target, kind, payload, 'overflow');
      // What can't be copied came here by `share`, and goes on so; but not to another node.
      else if (target.cell !== undefined) this.tellAgain(target, kind, share(payload));
      else this.deadLetters.add(target, kind, payload, 'malformed');
    }
  }

  /**
   * Resolves when it has stopped, or when the actor whose handler awaits that, `by`, is told to stop: each could wait for the
   * other's end, as a child does that stops its parent.
   */
  async stop(ref: ActorRef, by = this.running?.ctx ?? this.current.acrossAwait()): Promise<void> {
    const stopped = this.stopped(ref);
    await (by === undefined || by.revoked ? stopped : by.unlessStopping(stopped));
  }

  private async stopped(ref: ActorRef): Promise<void> {
    if (ref.cell !== undefined) return await this.lifecycle.stop(ref.cell);
    const child = this.remoteChildren.find(ref.nodeIndex, ref.id);
    if (child?.isLost) return await new Promise((resolve) => child.discard(SHUTDOWN, resolve));
    if (child !== undefined) child.isDiscarded = true;
    try {
      await this.nodes.insist(ref.nodeIndex, { op: 'stop', id: ref.id });
    } catch (refused) {
      if (child !== undefined) child.isDiscarded = false;
      throw refused;
    }
  }

  /** Why nobody of this id is here. */
  absence(id: number): 'node-down' | 'stopped' {
    return this.recovery.isLate(id) ? 'node-down' : 'stopped';
  }

  dead(ref: ActorRef): Error {
    if (ref.nodeIndex === this.index && ref.cell === undefined && this.recovery.isLate(ref.id))
      return actorError(
        'TROUPE_NODE_DOWN',
        `Expected ${ref} to be started again on ${this.name} within ${RECOVERY_MAX} ms, got no end of that yet. Look whether its module loads and its init ends.`,
        { node: this.name, isGone: false },
      );
    // Of an earlier life, or long gone: only who asked knows its name, and adds it to the stack.
    const who = ref.interface === UNKNOWN ? `number ${ref.id} of ${ref.node}` : ref;
    return actorError(
      'TROUPE_DEAD_REF',
      `Expected a living actor, got ${who}, which has stopped. Look it up again by name, or monitor it.`,
    );
  }

  // --- nodes

  nodeName(index: number): string {
    return this.nodes.nameOf(index);
  }
  isUp(index: number): boolean {
    return this.nodes.isUp(index);
  }

  nodeUp(index: number): void {
    this.nodes.up(index);
    this.followed.onNodeUp(index);
    this.snapshots.onNodeUp(index);
    void this.remoteChildren.startedAgain(index).then(() => {
      if (this.isUp(index)) this.departures.control(index, { op: 'recovered' });
    });
    if (this.index === HOME) this.observers.tell({ type: 'node-up', node: this.nodeName(index) });
  }

  /** A node has ended; `isFinal`: it will not be restarted. What only it knew is lost, what waits for it fails. The rest is told. */
  nodeDown(index: number, reason: string, isFinal: boolean, lost = 0, delay: Milliseconds = 0): void {
    this.nodes.down(index, reason, isFinal);
    this.snapshots.onNodeDown(index);
    this.departures.onNodeDown(index);
    this.arrivals.onNodeDown(index);
    this.control.onNodeDown(index);
    this.names.onNodeDown(index);
    this.recovery.done(index);
    this.receptionist.onNodeDown(index);
    this.streams.onNodeDown(index);
    this.compute.onNodeDown(index);
    this.monitors.onNodeDown(index);
    this.links.onNodeDown(index);
    if (isFinal) this.followed.onNodeGone(index);
    for (const cell of this.guests.toArray() as Cell[]) {
      if ((cell.parent as { node?: number } | undefined)?.node !== index) continue;
      this.names.forgetTree(cell);
      this.lifecycle.discard(cell, SHUTDOWN, () => {});
    }
    if (this.index === HOME)
      this.observers.tell({ type: 'node-down', node: this.nodeName(index), reason, lost, restarts: !isFinal, delay });
    this.remoteChildren.onNodeDown(index, { kind: 'killed', error: this.control.nodeDown(index) });
  }

  // --- supervision

  supervisorOf(cell: Cell): Supervisor {
    return (cell.extra.supervisor ??= new Supervisor(cell));
  }

  /** How long an actor may take to end, where it has used some of its time; infinite: as long as it does. */
  timeToEnd({ shutdown }: ChildPolicy, used: Milliseconds): Milliseconds {
    const own = shutdown === 'infinity' ? Number.POSITIVE_INFINITY : shutdown === 'kill' ? 0 : shutdown;
    return Math.min(own - used, Math.max(0, this.endsBy - this.timers.now()));
  }

  // --- turns

  /** The time. Within a turn that of the batch where it is as good: asks that follow from one another then fall due together. */
  turnTime(): Milliseconds {
    const { dispatcher } = this;
    const now = this.host.clock.now();
    if (!dispatcher.isServing) return dispatcher.stampTurn(now);
    return now - dispatcher.batchTime < BATCH_TIME_AGE ? dispatcher.batchTime : now;
  }

  /** Nothing waits in a mailbox, no handler is under way, and no call is open. */
  get isQuiet(): boolean {
    const isServed = this.stats[Stat.Enqueued] === this.stats[Stat.Ended] && this.dispatcher.isIdle;
    return isServed && this.departures.pending.size === 0 && this.recovery.isQuiet && this.deadLetters.isQuiet;
  }

  /** Nothing of this node may run after this. */
  close(): void {
    this.snapshots.close();
    this.timers.close();
    this.nodes.close();
    this.control.close();
    this.receptionist.end();
    this.departures.close();
    this.streams.close();
  }
}
