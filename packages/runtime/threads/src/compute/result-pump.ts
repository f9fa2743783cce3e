/** Reads the threads' rings of results on the main thread, as a node reads its inbound rings. */

import { setImmediate } from 'node:timers';
import { asyncScope } from '@troupe/actors';
import { createDoorbellMemory, Doorbell, Pump } from '../ring/index.ts';
import { soon } from '../runtime/soon.ts';
import { sharedNow } from './shared-clock.ts';

/** The callers of these results submit their next tasks before more are read, so the threads do not run out of work. */
const RESULTS_PER_TURN = 8;

export interface ResultOwner {
  /** Returns the number of the pool's threads that are using a CPU core. */
  awakeThreads(): number;
  /** Called after a turn that has delivered results. */
  onResults(): void;
}

/** The main thread's doorbell. Waiting for it does not keep the process alive. */
class PoolDoorbell extends Doorbell {
  private readonly owner: ResultOwner;
  private readonly onRung: () => void;
  private isWaiting = false;

  constructor(memory: SharedArrayBuffer, owner: ResultOwner, onRung: () => void) {
    super(memory, 0);
    this.owner = owner;
    this.onRung = onRung;
  }

  override fallAsleep(idle: () => boolean): boolean {
    if (!super.fallAsleep(idle)) return false;
    if (!this.isWaiting) void this.waitAsync().then(this.onWoken);
    this.isWaiting = true;
    return true;
  }

  override busyNodes(): number {
    return 1 + this.owner.awakeThreads();
  }

  private readonly onWoken = (): void => {
    this.isWaiting = false;
    this.onRung();
  };
}

export class ResultPump {
  readonly doorbellMemory: SharedArrayBuffer = createDoorbellMemory(1);
  readonly pump: Pump;
  private readonly doorbell: PoolDoorbell;

  constructor(cores: number, owner: ResultOwner) {
    this.doorbell = new PoolDoorbell(this.doorbellMemory, owner, () => this.pump.wake());
    const immediate = (task: () => void): void => void setImmediate(task);
    const { outside } = asyncScope();
    const scheduler = { microtask: soon, immediate, outside, now: sharedNow, arrived: () => owner.onResults() };
    this.pump = new Pump(this.doorbell, scheduler, { cores, framesPerRingMax: RESULTS_PER_TURN });
  }

  close(): void {
    this.pump.stop();
    // A pending wait would never be freed.
    this.doorbell.notify();
  }
}
