/**
 * Links between incarnations. When one ends, the other is notified or ends too.
 *
 * As in OTP, when a node exits, the links to its actors break immediately, even if the node will be restarted.
 */

import { isTroupeError } from '@troupe/protocol';
import { type Cell, Flag } from '../cell/cell.ts';
import { SetsByKey } from '../collections/sets-by-key.ts';
import { Signal } from '../definition/actor-type.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { KILLED, type StopReason } from '../lifecycle/reason.ts';
import { NodeQuota } from '../nodes/node-quota.ts';
import type { ActorRef } from '../send/ref.ts';

export class Links {
  private readonly kernel: Kernel;
  /** For each remote actor, the local actors that are linked to it. */
  private readonly remote = new SetsByKey<ActorRef, Cell>();
  private readonly quota: NodeQuota;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.quota = new NodeQuota(kernel, 'links');
  }

  link(cell: Cell, other: ActorRef): void {
    if (other === cell.ref) return;
    (cell.ensureCold().links ??= new Set()).add(other);
    if (other.isAbsent)
      this.kernel.recovery.whenSettled(other.id, () => {
        if (cell.cold?.links?.has(other) !== true) return;
        if (other.cell === undefined) this.exit(cell, other, KILLED);
        else this.link(cell, other);
      });
    else if (other.cell === undefined) {
      const { nodeIndex: node, id } = other;
      if (!this.kernel.isUp(node)) return this.exit(cell, other, this.kernel.nodes.endOf(node));
      if (this.remote.add(other, cell)) this.quota.add(node);
      this.kernel.refs.exportId(cell);
      this.kernel.departures.tie(node, { op: 'link', from: cell.ref, id });
    } else if ((other.cell.flags & Flag.Stopped) !== 0) this.exit(cell, other, KILLED);
    else {
      other.cell.record();
      (other.cell.ensureCold().links ??= new Set()).add(cell.ref);
    }
  }

  /** Restores one side of a link from a snapshot. The other side restores its own. */
  restored(cell: Cell, other: ActorRef): void {
    (cell.ensureCold().links ??= new Set()).add(other);
    if (other.cell === undefined && this.remote.add(other, cell)) this.quota.add(other.nodeIndex);
  }

  unlink(cell: Cell, other: ActorRef): void {
    cell.cold?.links?.delete(other);
    if (other.cell === undefined) {
      this.unlinkRemote(other, cell);
      if (!other.isAbsent && this.kernel.isUp(other.nodeIndex))
        this.kernel.departures.control(other.nodeIndex, { op: 'unlink', from: cell.ref, id: other.id });
    } else {
      other.cell.record();
      other.cell.cold?.links?.delete(cell.ref);
    }
  }

  linkFrom(from: ActorRef, id: number): void {
    const cell = this.kernel.exported(id);
    if (cell === undefined && this.kernel.recovery.expects(id))
      return this.kernel.recovery.later(`link ${from.nodeIndex}/${from.id}/${id}`, id, () => this.linkFrom(from, id));
    if (!this.kernel.isUp(from.nodeIndex)) return;
    if (cell === undefined)
      return this.kernel.departures.control(from.nodeIndex, {
        op: 'exit',
        from: this.kernel.deadRef(id),
        id: from.id,
        reason: KILLED,
      });
    if (!this.remote.has(from, cell)) {
      try {
        this.quota.take(from.nodeIndex);
      } catch (error) {
        const reason: StopReason = { kind: 'killed', error };
        return this.kernel.departures.control(from.nodeIndex, { op: 'exit', from: cell.ref, id: from.id, reason });
      }
    }
    cell.record();
    (cell.ensureCold().links ??= new Set()).add(from);
    this.remote.add(from, cell);
  }

  unlinkFrom(from: ActorRef, id: number): void {
    this.kernel.recovery.takeBack(`link ${from.nodeIndex}/${from.id}/${id}`);
    const cell = this.kernel.exported(id);
    cell?.record();
    cell?.cold?.links?.delete(from);
    if (cell !== undefined) this.unlinkRemote(from, cell);
  }

  exitFrom(from: ActorRef, id: number, reason: StopReason): void {
    const cell = this.kernel.exported(id);
    if (cell === undefined) return;
    this.unlinkRemote(from, cell);
    this.exit(cell, from, reason);
  }

  /** Breaks the links of an incarnation that failed or stopped, and notifies the linked actors. */
  incarnationEnded(cell: Cell, reason: StopReason): void {
    const links = cell.cold?.links;
    if (links === undefined || cell.cold === undefined) return;
    cell.cold.links = undefined;
    for (const other of links) {
      if (other.cell !== undefined) this.exit(other.cell, cell.ref, reason);
      else {
        this.unlinkRemote(other, cell);
        if (!other.isAbsent && this.kernel.isUp(other.nodeIndex))
          this.kernel.departures.control(other.nodeIndex, { op: 'exit', from: cell.ref, id: other.id, reason });
      }
    }
  }

  onNodeDown(node: number): void {
    this.quota.clear(node);
    const reason = this.kernel.nodes.endOf(node);
    for (const ref of this.remote.keys())
      if (ref.nodeIndex === node) for (const cell of this.remote.take(ref)) this.exit(cell, ref, reason);
  }

  private unlinkRemote(other: ActorRef, cell: Cell): void {
    if (this.remote.delete(other, cell)) this.quota.give(other.nodeIndex);
  }

  private exit(cell: Cell, from: ActorRef, reason: StopReason): void {
    cell.record();
    // Ignore the exit between incarnations, because the next incarnation has not made this link.
    if (cell.cold?.links?.delete(from) !== true || (cell.flags & (Flag.Failed | Flag.Stopped)) !== 0) return;
    if (cell.type.spec.signals?.exit !== undefined) cell.notify(Signal.Exit, { ref: from, reason });
    else if (reason.kind === 'shutdown') this.kernel.lifecycle.orderly.followLink(cell);
    else if (reason.kind !== 'normal') {
      // Use the original error as the cause, so that a long chain of links does not produce a long chain of causes.
      const cause = isTroupeError(reason.error, 'TROUPE_LINKED_EXIT') ? reason.error.cause : reason.error;
      const error = actorError(
        'TROUPE_LINKED_EXIT',
        `${cell} failed because it is linked to ${from}, which ended (${reason.kind}). Define signals.exit to handle this instead.`,
        { from: from.toString() },
        cause,
      );
      this.kernel.lifecycle.failed(cell, error, 'link');
    }
  }
}
