/**
 * The disk of one simulated process. It outlives the process's incarnations, and each thread uses it through a
 * `DiskView`. It makes no choice until it is used, so the schedules of simulations without a disk are unaffected.
 */
import type { Choose } from '@troupe/actors';
import type { SyncFault } from '@troupe/storage/memory';
import type { SimHost } from '../actors/nodes/sim-host.ts';
import { DELAY } from '../choices/priority-chooser.ts';
import { countIn } from '../evidence.ts';
import { type DiskFaults, FAULTS } from '../faults.ts';
import { assertBounds, drawDiskFaults } from '../swarm.ts';
import type { World } from '../world/world.ts';
import { DiskView } from './disk-view.ts';
import { FileTree } from './file-tree.ts';

/** With the `full` fault, one write in this many finds the disk full. It stays full for at most `FULL_TICKS_MAX`. */
const FULL_ODDS = 100;
const FULL_TICKS_MAX = 200;

export class SimDisk {
  /** How often each kind of fault occurred. */
  readonly counts: Record<string, number> = {};
  files = new FileTree();
  /** The holder of each lock. A lock whose holder has crashed is free. */
  readonly locks = new Map<string, DiskView>();
  private readonly world: World;
  private readonly name: string;
  private readonly bounds: DiskFaults;
  private drawn: DiskFaults | undefined = undefined;
  private fullUntil = 0;
  private slowness = 0;
  private isHealed = false;

  constructor(world: World, name: string, faults: Partial<DiskFaults> = {}) {
    this.world = world;
    this.name = name;
    this.bounds = { ...FAULTS.disks, ...faults };
    assertBounds({ disks: this.bounds });
  }

  /** Returns the disk as one incarnation of a thread sees it. */
  forHost(host: SimHost): DiskView {
    return new DiskView(this, host);
  }

  /** Loses or tears unsynced writes. Call it after the threads of the process have crashed. */
  losePower(): void {
    this.files.losePower(this.chooseLoss);
  }

  /** Replaces the disk with an empty one. Open volumes and tables fail at their next sync. */
  wipe(): void {
    countIn(this.counts, 'disk wiped');
    this.files = new FileTree();
  }

  /** Rejects writes that need space, until `free` is called or `ticks` have passed. */
  fill(ticks: number = Number.POSITIVE_INFINITY): void {
    countIn(this.counts, 'disk full');
    this.fullUntil = this.world.now + ticks;
  }

  free(): void {
    this.fullUntil = 0;
  }

  /** Adds `ticks` to each step of an operation. 0 restores full speed. */
  slow(ticks: number): void {
    if (ticks > 0) countIn(this.counts, 'disk slow');
    this.slowness = ticks;
  }

  /** Starts the fault-free phase. A disk that was filled without a time limit stays full. */
  heal(): void {
    this.isHealed = true;
    this.slowness = 0;
    if (Number.isFinite(this.fullUntil)) this.free();
  }

  /** Chooses what a crash loses. The value 0 loses nothing. */
  readonly chooseLoss: Choose = (label, n) => {
    const value = this.bounds.loseUnsynced ? this.choose(label, n) : 0;
    if (value > 0) countIn(this.counts, 'disk loses a write');
    return value;
  };

  /** Chooses how long the next step of an operation takes, in ticks. */
  delay(): number {
    const most = this.isHealed ? 0 : this.faults.delayMax;
    return 1 + this.slowness + (most === 0 ? 0 : this.world.choose(`${DELAY}${this.name} disk`, most + 1));
  }

  /** Chooses whether a write fails. */
  writeFault(needsSpace: boolean): SyncFault | undefined {
    const isFull = (): boolean => this.world.now < this.fullUntil;
    if (needsSpace && !isFull() && !this.isHealed && this.faults.full && this.happens('disk fills', 1, FULL_ODDS))
      this.fill(1 + this.choose('disk stays full', FULL_TICKS_MAX));
    if (needsSpace && isFull()) return 'full';
    if (this.isHealed || !this.happens('disk fails', this.faults.failurePerMille, 1_000)) return undefined;
    countIn(this.counts, 'disk failure');
    return 'failed';
  }

  private get faults(): DiskFaults {
    return (this.drawn ??= drawDiskFaults(this.bounds, (label, n) => this.world.choose(`${label} ${this.name}`, n)));
  }

  private happens(label: string, times: number, outOf: number): boolean {
    return times > 0 && this.choose(label, outOf + 1) > outOf - times;
  }

  private choose(label: string, n: number): number {
    return this.world.choose(`${this.name} ${label}`, n);
  }
}
