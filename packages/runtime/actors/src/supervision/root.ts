/** The root of the supervision tree. When it stops, the system stops. */

import { Cell } from '../cell/cell.ts';
import type { ActorType } from '../definition/actor-type.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { StopReason } from '../lifecycle/reason.ts';
import type { ChildPolicy } from './policy.ts';

/** The root is never restarted, and waits for its children without a time limit. */
const POLICY: ChildPolicy = {
  restart: 'temporary',
  shutdown: 'infinity',
  significant: false,
  backoff: { min: 0, max: 0, factor: 1, jitter: 0 },
};

export class Root {
  private readonly kernel: Kernel;
  /** Undefined on worker nodes. */
  cell: Cell | undefined = undefined;
  /** The shutdown has begun, although the root may still wait for earlier messages. */
  isClosing = false;
  private onEnded: ((reason: StopReason) => void) | undefined = undefined;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  start(type: ActorType, onEnded: (reason: StopReason) => void): Cell {
    this.onEnded = onEnded;
    const serial = this.kernel.lifecycle.nextSerial();
    this.cell = new Cell(this.kernel, type, undefined, undefined, type.mailbox, POLICY, serial);
    return this.cell;
  }

  get hasEnded(): boolean {
    return this.cell !== undefined && this.onEnded === undefined;
  }

  /** Calls the `onEnded` callback, at most once. */
  ended(reason: StopReason): void {
    const { onEnded } = this;
    this.onEnded = undefined;
    onEnded?.(reason);
  }
}
