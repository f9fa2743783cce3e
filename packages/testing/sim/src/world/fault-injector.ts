/**
 * Injects faults during the safety phase: crashes and restarts, power losses, pauses, slow nodes, omissions,
 * partitions, full disks and clock jumps. The enabled kinds are fixed at the start of the run. The time, target and
 * duration of each fault are chosen as the run proceeds. The number of faulty nodes never exceeds the limit.
 *
 * Timing faults (partitions, pauses, slow nodes) stop at the global stabilization time, if the model has one. Process
 * failures (crashes, omissions, disk faults) may also occur after it.
 */
import type { CoreShape, NodeId } from '@troupe/protocol';
import { DELAY } from '../choices/priority-chooser.ts';
import type { DrawnFaults } from '../swarm.ts';
import { FaultAct, FaultDraw, InternalAct } from './acts.ts';
import type { CoreNode } from './core-node.ts';
import type { Links } from './links.ts';
import { drawDeviation } from './node-clock.ts';
import { cutFor, PARTITIONS } from './partition.ts';
import type { World } from './world.ts';

/** The maximum time between faults, and the maximum duration of a fault, in ticks. */
const GAP_MAX = 100;
export const FAULT_TICKS_MAX = 200;
/** The maximum number of times a partition occurs when it flaps. */
const FLAPS = 4;
/** The maximum duration of each step of a slow node, in ticks. */
const SLOW_MAX = 10;
/** A crash aimed at a write happens less than this many ticks after the write starts. */
const IN_WRITE_MAX = 3;

export type FaultKind =
  | 'crash'
  | 'crash in a write'
  | 'power loss'
  | 'pause'
  | 'slow'
  | 'omission'
  | 'partition'
  | 'disk full'
  | 'clock jump';

/** The kinds of fault that count toward the limit on faulty nodes. */
const FAILURES: ReadonlySet<FaultKind> = new Set(['crash', 'omission', 'disk full']);

export class FaultInjector<S extends CoreShape> {
  /** How often each kind of fault occurred. */
  readonly counts: Record<string, number> = {};
  readonly #world: World;
  readonly #nodes: readonly CoreNode<S>[];
  readonly #links: Links;
  readonly #faults: DrawnFaults;
  readonly #kinds: readonly FaultKind[];
  /** The time from which the model bounds delays and node speed. */
  readonly #stableFrom: number;
  readonly #byzantine: number;
  readonly #faultyMax: number;
  /** The nodes that are currently faulty. */
  readonly #faulty = new Set<CoreNode<S>>();
  /** One function per active fault, which ends that fault. */
  readonly #undo = new Set<() => void>();
  #isOver = false;
  #stretch = 1;

  constructor(
    world: World,
    nodes: readonly CoreNode<S>[],
    links: Links,
    faults: DrawnFaults,
    byzantine: readonly CoreNode<S>[],
    stableFrom: number = Number.POSITIVE_INFINITY,
  ) {
    this.#stableFrom = stableFrom;
    this.#byzantine = byzantine.length;
    this.#world = world;
    this.#nodes = nodes;
    this.#links = links;
    this.#faults = faults;
    for (const node of byzantine) this.#faulty.add(node);
    const { processes, disks, clocks } = faults;
    this.#faultyMax = processes.crashes(nodes.length);
    const mayCrash = faults.hasCrashes && this.#faultyMax > 0;
    const may: readonly (readonly [FaultKind, boolean])[] = [
      ['crash', mayCrash],
      ['crash in a write', mayCrash && processes.crashesInWrites === true],
      ['pause', processes.pauses],
      ['slow', processes.slow],
      ['omission', processes.omission],
      ['partition', faults.links.partitions && nodes.length > 1],
      ['disk full', disks.full],
      ['clock jump', clocks.jumpMax > 0],
      ['power loss', processes.powerLoss === true && processes.recovery && disks.loseUnsynced && this.#faultyMax > 0],
    ];
    this.#kinds = may.filter(([, isOn]) => isOn).map(([kind]) => kind);
  }

  /** Whether the fault-free phase has begun. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Starts the faults that come at random times. @param stretch makes them rarer, and partitions and pauses longer */
  start(stretch: number): void {
    this.#stretch = stretch;
    if (this.#kinds.length === 0) return;
    if (Number.isFinite(this.#stableFrom))
      this.#world.at(this.#stableFrom, new InternalAct('stabilisation', undefined, () => this.#stabilise()));
    this.#next();
  }

  /**
   * Ends all faults and heals a quorum. Crashed nodes may stay down within the `staysDown` limit, which Byzantine nodes
   * also count toward.
   */
  heal(): void {
    this.#isOver = true;
    for (const undo of [...this.#undo]) undo();
    this.#links.calm();
    for (const node of this.#nodes) {
      node.onWrite = undefined;
      node.calm();
    }
    const { recovery, crashes, staysDown = crashes } = this.#faults.processes;
    const down = this.#nodes.filter(({ isUp }) => !isUp);
    let mayStay = staysDown(this.#nodes.length) - this.#byzantine - (recovery ? 0 : down.length);
    const mayCrash = this.#kinds.includes('crash') && mayStay > 0;
    const last = mayCrash && staysDown !== crashes ? this.#drawLast() : undefined;
    if (last !== undefined) mayStay--;
    for (const node of recovery ? down : []) {
      if (mayStay > 0 && this.#world.choose(`${node.id} stays down`, 2) === 1) mayStay--;
      else this.restart(node);
    }
    // Crash it only after the restarts, so that the limit on faulty nodes is never exceeded.
    if (last === undefined) return;
    this.count('crash');
    last.crash();
  }

  /** Crashes a node after the current event, if the limit on faulty nodes then allows it, and restarts it soon. */
  crashSoon(node: CoreNode<S>, downTicksMax: number): void {
    const crash = (): void => {
      if (!this.#canInject('crash', node)) return;
      this.count('crash');
      this.#crash(node, downTicksMax);
    };
    this.#world.at(this.#world.now, new FaultAct('crash', node.id, crash));
  }

  /** Crashes a node whatever the limits are, and does not restart it. */
  crash(node: CoreNode<S>): void {
    if (!node.isUp) return;
    this.count('crash');
    this.#faulty.add(node);
    node.crash();
  }

  /** Chooses a node to crash permanently as the last fault, or none. */
  #drawLast(): CoreNode<S> | undefined {
    const node = this.#nodes[this.#world.choose('node that goes down for good', this.#nodes.length + 1) - 1];
    return node?.isUp === true ? node : undefined;
  }

  #stabilise(): void {
    for (const node of this.#nodes) {
      node.release();
      node.resetSpeed();
    }
  }

  get #isStable(): boolean {
    return this.#world.now >= this.#stableFrom;
  }

  #next(): void {
    const gap = 1 + this.#world.choose(`${DELAY}fault`, GAP_MAX * Math.ceil(this.#stretch / 2));
    const act = new FaultDraw(() => {
      if (this.#isOver) return;
      this.#next();
      const drawn = this.#world.choose('fault kind', this.#kinds.length + 1);
      const kind = this.#kinds[drawn - 1];
      if (kind !== undefined) this.#begin(kind);
    });
    this.#world.at(this.#world.now + gap, act);
  }

  #begin(kind: FaultKind): void {
    if (this.#isStable && (kind === 'partition' || kind === 'pause' || kind === 'slow')) return;
    if (kind === 'partition') {
      this.#partition();
      return;
    }
    if (kind === 'power loss') {
      this.#world.at(this.#world.now, new FaultAct('disks stop syncing', undefined, () => this.#losePower()));
      return;
    }
    const candidates = this.#nodes.filter((node) => this.#canInject(kind, node));
    if (candidates.length === 0) return;
    const node = candidates[this.#world.choose('fault node', candidates.length)] as CoreNode<S>;
    const begin = new FaultAct(kind, node.id, () => this.#inject(kind, node));
    this.#world.at(this.#world.now, begin);
  }

  #canInject(kind: FaultKind, node: CoreNode<S>): boolean {
    if (this.#isOver || !node.isUp) return false;
    if (FAILURES.has(kind)) return !this.#faulty.has(node) && this.#faulty.size < this.#faultyMax;
    return kind !== 'pause' || !node.isHeld;
  }

  #inject(kind: Exclude<FaultKind, 'partition' | 'power loss'>, node: CoreNode<S>): void {
    if (!this.#canInject(kind, node)) return;
    if (kind !== 'crash in a write') this.count(kind);
    switch (kind) {
      case 'crash':
        this.#crash(node);
        return;
      case 'crash in a write':
        // The node may never write, so it is not faulty yet. Check the limit again when the crash is due.
        node.onWrite = () => {
          const at = this.#world.now + this.#world.choose('crash in a write', IN_WRITE_MAX);
          const crash = () => {
            if (!this.#canInject('crash', node)) return;
            this.count(kind);
            this.#crash(node);
          };
          this.#world.at(at, new FaultAct('crash', node.id, crash));
        };
        return;
      case 'pause':
        node.hold();
        this.#schedule('resume', node.id, () => node.release(), this.#stretch);
        return;
      case 'slow':
        node.stepTicks = 1 + this.#world.choose('slow by', SLOW_MAX);
        this.#later('no longer slow', node, () => {
          node.stepTicks = 0;
        });
        return;
      case 'omission':
        this.#omit(node);
        return;
      case 'disk full':
        node.isDiskFull = true;
        this.#lasting('disk has room', node, () => {
          node.isDiskFull = false;
        });
        return;
      case 'clock jump': {
        const { jumpMax } = this.#faults.clocks;
        node.clock.jump(drawDeviation(this.#world, 'clock jumps by', jumpMax), this.#world.now);
        return;
      }
    }
  }

  #crash(node: CoreNode<S>, downTicksMax: number | undefined = this.#faults.processes.downTicksMax): void {
    // A script may have crashed a node that was about to lose power.
    if (!node.isUp) return;
    this.#faulty.add(node);
    node.crash();
    if (this.#faults.processes.recovery) this.#later('restart', node, () => this.restart(node), downTicksMax);
  }

  /**
   * A sync takes a few ticks, so a random crash rarely falls between an early acknowledgement and its sync, and a quorum
   * hides the loss on one node. Stalling the disks of many nodes first exposes every write of that period.
   */
  #losePower(): void {
    const nodes = this.#nodes.filter((node) => this.#canInject('crash', node));
    const most = Math.min(nodes.length, this.#faultyMax - this.#faulty.size);
    if (most <= 0) return;
    const isPartial = this.#world.choose('power loss is partial', 2) === 1;
    const count = isPartial ? 1 + this.#world.choose('nodes that lose power', most) : most;
    while (nodes.length > count) nodes.splice(this.#world.choose('node that keeps power', nodes.length), 1);
    for (const node of nodes) {
      this.#faulty.add(node);
      node.stallDisk();
    }
    this.#schedule('power loss', undefined, () => {
      this.count('power loss');
      for (const node of nodes) this.#crash(node);
    });
  }

  #omit(node: CoreNode<S>): void {
    const way = this.#world.choose('omission of', 2) === 0 ? 'sends' : 'receives';
    node.steps++;
    node.isCorrect = false;
    const cut = (by: 1 | -1) => {
      for (const other of this.#nodes) {
        if (other === node) continue;
        if (way === 'sends') this.#links.omit(node.index, other.index, by);
        else this.#links.omit(other.index, node.index, by);
      }
    };
    cut(1);
    this.#lasting(`no longer omits ${way}`, node, () => cut(-1));
  }

  #partition(): void {
    const kind = PARTITIONS[this.#world.choose('partition kind', PARTITIONS.length)] as (typeof PARTITIONS)[number];
    const cut = cutFor(kind, this.#nodes.length, (label, n) => this.#world.choose(label, n));
    if (cut.length === 0) return;
    const flaps = this.#world.choose('partition flaps', FLAPS);
    const begin = (left: number) => {
      if (this.#isOver || this.#isStable) return;
      this.count('partition');
      for (const [from, to] of cut) this.#links.cut(from, to, 1);
      const heal = (): void => {
        for (const [from, to] of cut) this.#links.cut(from, to, -1);
        if (left > 0)
          this.#world.at(
            this.#world.now + this.#length(),
            new FaultAct(`${kind} again`, undefined, () => begin(left - 1)),
          );
      };
      this.#schedule('heal', undefined, heal, this.#stretch);
    };
    const names = cut.map(([from, to]) => `${this.#nodes[from]?.id}↛${this.#nodes[to]?.id}`).join(' ');
    this.#world.at(this.#world.now, new FaultAct(`${kind}: ${names}`, undefined, () => begin(flaps)));
  }

  #lasting(name: string, node: CoreNode<S>, end: () => void): void {
    this.#faulty.add(node);
    this.#schedule(name, node.id, () => {
      this.#faulty.delete(node);
      end();
    });
  }

  #later(name: string, node: CoreNode<S>, act: () => void, ticksMax?: number): void {
    this.#world.at(this.#world.now + this.#length(ticksMax), new FaultAct(name, node.id, () => this.#isOver || act()));
  }

  /** Runs `end` once: after a chosen duration, or when the fault-free phase begins if that is earlier. */
  #schedule(name: string, node: NodeId | undefined, end: () => void, stretch = 1): void {
    const undo = () => {
      if (this.#undo.delete(undo)) end();
    };
    this.#undo.add(undo);
    this.#world.at(this.#world.now + this.#length(FAULT_TICKS_MAX * stretch), new FaultAct(name, node, undo));
  }

  #length(ticksMax = FAULT_TICKS_MAX): number {
    return 1 + this.#world.choose(`${DELAY}fault lasts`, ticksMax);
  }

  restart(node: CoreNode<S>): void {
    if (node.isUp) return;
    if (!node.isByzantine) this.#faulty.delete(node);
    node.start();
  }

  count(kind: FaultKind): void {
    this.counts[kind] = (this.counts[kind] ?? 0) + 1;
  }
}
