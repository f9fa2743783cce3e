/**
 * Injects node crashes, pauses and slowness during the safety phase of a simulation of actors. The enabled kinds are
 * fixed at the start of the run, and the time and target of each fault are chosen as the run proceeds. A crash is
 * injected only while the number of down or paused nodes is below the limit, and only if the node has restarts left.
 */
import { DELAY } from '../../choices/priority-chooser.ts';
import type { DrawnFaults } from '../../swarm.ts';
import { FaultAct, FaultDraw } from '../../world/acts.ts';
import type { World } from '../../world/world.ts';
import type { Cluster } from './cluster.ts';
import type { NodeSupervision } from './node-supervision.ts';

/** The maximum time between faults, and the maximum duration of a fault, in ticks. */
const GAP_MAX = 100;
const LENGTH_MAX = 200;
/** The maximum duration of each event on a slow node, in ticks. */
const SLOW_MAX = 10;

type NodeFault = 'crash' | 'pause' | 'slow';

export class NodeFaults {
  /** How often each kind of fault occurred. */
  readonly counts: Record<string, number> = {};
  private readonly world: World;
  private readonly cluster: Cluster;
  private readonly supervision: NodeSupervision;
  private readonly kinds: readonly NodeFault[];
  private readonly faultyMax: number;
  private readonly crashes: number[];
  /** The time until which each node is paused. */
  private readonly pausedUntil: number[];
  private isOver = false;

  constructor(cluster: Cluster, supervision: NodeSupervision, faults: DrawnFaults) {
    this.world = cluster.world;
    this.cluster = cluster;
    this.supervision = supervision;
    const workers = cluster.names.length - 1;
    this.faultyMax = faults.processes.crashes(workers);
    const may: readonly (readonly [NodeFault, boolean])[] = [
      ['crash', faults.hasCrashes && this.faultyMax > 0],
      ['pause', faults.processes.pauses],
      ['slow', faults.processes.slow],
    ];
    this.kinds = may.filter(([, isOn]) => isOn).map(([kind]) => kind);
    this.crashes = cluster.names.map(() => 0);
    this.pausedUntil = cluster.names.map(() => 0);
  }

  start(): void {
    if (this.kinds.length > 0 && this.cluster.names.length > 1) this.next();
  }

  /** Starts the fault-free phase. */
  heal(): void {
    this.isOver = true;
    this.cluster.heal();
  }

  private next(): void {
    const gap = 1 + this.world.choose(`${DELAY}fault`, GAP_MAX);
    this.world.at(
      this.world.now + gap,
      new FaultDraw(() => {
        if (this.isOver) return;
        this.next();
        const kind = this.kinds[this.world.choose('fault kind', this.kinds.length + 1) - 1];
        if (kind !== undefined) this.begin(kind);
      }),
    );
  }

  private begin(kind: NodeFault): void {
    const { world, supervision } = this;
    const up = this.cluster.names.map((_, index) => index).filter((index) => index > 0 && supervision.living(index));
    const faulty = this.cluster.names.filter(
      (_, index) => index > 0 && !supervision.wasRemoved(index) && this.isFaulty(index),
    ).length;
    const candidates = kind === 'slow' ? up : up.filter((index) => !this.isFaulty(index) && this.mayCrash(kind, index));
    if (candidates.length === 0 || (kind === 'crash' && faulty >= this.faultyMax)) return;
    const index = candidates[world.choose('fault node', candidates.length)] as number;
    const length = 1 + world.choose(`${DELAY}fault lasts`, LENGTH_MAX);
    world.at(
      world.now,
      new FaultAct(`${this.cluster.names[index]} ${kind}`, undefined, () => this.inject(kind, index, length)),
    );
  }

  private inject(kind: NodeFault, index: number, length: number): void {
    if (this.isOver || this.supervision.living(index) === undefined) return;
    this.counts[kind] = (this.counts[kind] ?? 0) + 1;
    if (kind === 'crash') {
      this.crashes[index] = (this.crashes[index] ?? 0) + 1;
      this.supervision.crash(index, 'a fault of the simulation');
    } else if (kind === 'pause') {
      this.pausedUntil[index] = this.world.now + length;
      this.supervision.pause(index, length);
    } else {
      this.cluster.slow(index, 1 + this.world.choose('slow by', SLOW_MAX));
      const name = this.cluster.names[index];
      const end = (): void => this.cluster.slow(index, 0);
      this.world.at(this.world.now + length, new FaultAct(`${name} no longer slow`, undefined, end));
    }
  }

  private isFaulty(index: number): boolean {
    return this.supervision.living(index) === undefined || (this.pausedUntil[index] ?? 0) > this.world.now;
  }

  private mayCrash(kind: NodeFault, index: number): boolean {
    return kind !== 'crash' || (this.crashes[index] ?? 0) < this.supervision.restartsMax(index);
  }
}
