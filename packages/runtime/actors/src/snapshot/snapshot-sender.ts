/**
 * Sends this node's snapshot messages to the initiators. A snapshot must be complete, so messages for a busy node are
 * retried in order rather than dropped.
 */

import { isTroupeError } from '@troupe/protocol';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { SnapshotMessage } from './snapshot-control.ts';
import type { Snapshots } from './snapshots.ts';

/** The delay between attempts. */
const RETRY: Milliseconds = 10;
/**
 * The most snapshots with queued messages, each within its own size limit. Further ones are abandoned here and time out
 * at the initiator.
 */
const WAITING_MAX = 16;

interface Unsent {
  readonly node: number;
  readonly messages: SnapshotMessage[];
}

export class SnapshotSender {
  private readonly kernel: Pick<Kernel, 'isUp' | 'timers'>;
  private readonly snapshots: Pick<Snapshots, 'channel' | 'end'>;
  private readonly waiting = new Map<string, Unsent>();
  private isArmed = false;

  constructor(kernel: SnapshotSender['kernel'], snapshots: SnapshotSender['snapshots']) {
    this.kernel = kernel;
    this.snapshots = snapshots;
  }

  sendControl(node: number, message: SnapshotMessage): void {
    const unsent = this.waiting.get(message.id);
    if (unsent !== undefined) unsent.messages.push(message);
    else if (!this.trySend(node, message)) this.keep(node, message);
  }

  /** Discards the queued messages of a snapshot. */
  forget(id: string): void {
    this.waiting.delete(id);
  }

  private keep(node: number, message: SnapshotMessage): void {
    // Abandon the whole snapshot. If only this message were dropped, the later ones would make it look malformed.
    if (this.waiting.size >= WAITING_MAX) return this.snapshots.end(message.id);
    this.waiting.set(message.id, { node, messages: [message] });
    this.tryLater();
  }

  private tryLater(): void {
    if (this.isArmed || this.waiting.size === 0) return;
    this.isArmed = true;
    this.kernel.timers.after(RETRY, () => {
      this.isArmed = false;
      for (const [id, { node, messages }] of this.waiting) {
        const unsent = messages.findIndex((message) => !this.trySend(node, message));
        if (unsent < 0) this.waiting.delete(id);
        else messages.splice(0, unsent);
      }
      this.tryLater();
    });
  }

  /** Tries to send a message. Also returns true if the node has exited, which ends the snapshot. */
  private trySend(node: number, message: SnapshotMessage): boolean {
    if (!this.kernel.isUp(node)) return true;
    try {
      this.snapshots.channel.send(node, message);
      return true;
    } catch (refused) {
      if (isTroupeError(refused, 'TROUPE_NODE_BUSY')) return false;
      throw refused;
    }
  }
}
