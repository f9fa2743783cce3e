/**
 * Tracks whether remote actors, or actors from an earlier incarnation of this node, have stopped. Routers use it
 * because they are not actors and cannot monitor. Each actor is tracked once, until it stops or its node is permanently
 * down.
 */

import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { NO_ACTOR } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';

type FollowedKernel = Pick<Kernel, 'departures' | 'isUp' | 'recovery'>;

export class Followed implements KernelListener {
  private readonly kernel: FollowedKernel;
  private readonly living = new Set<ActorRef>();
  private readonly stopped = new WeakSet<ActorRef>();

  constructor(kernel: FollowedKernel) {
    this.kernel = kernel;
  }

  follow(ref: ActorRef): void {
    if (ref.cell !== undefined) return;
    if (ref.isAbsent)
      return this.kernel.recovery.whenSettled(ref.id, () => {
        if (ref.isAbsent) this.stopped.add(ref);
      });
    if (this.living.has(ref) || this.stopped.has(ref)) return;
    this.living.add(ref);
    if (this.kernel.isUp(ref.nodeIndex)) this.watch(ref);
  }

  hasStopped(ref: ActorRef): boolean {
    return this.stopped.has(ref);
  }

  /** Records a stop that is known without asking the actor's node. */
  addStopped(ref: ActorRef): void {
    this.stopped.add(ref);
  }

  /** Called when the actor's node reports that it has stopped. */
  onRemoteStopped(ref: ActorRef): void {
    if (this.living.delete(ref)) this.stopped.add(ref);
  }

  /**
   * A restarted node has lost its monitors, so set them again. Its actors are either restarted or reported as stopped.
   */
  onNodeUp(node: number): void {
    for (const ref of this.living) if (ref.nodeIndex === node) this.watch(ref);
  }

  onNodeDown(node: number, isFinal: boolean): void {
    if (!isFinal) return;
    for (const ref of this.living) if (ref.nodeIndex === node) this.living.delete(ref);
  }

  private watch(ref: ActorRef): void {
    this.kernel.departures.control(ref.nodeIndex, { op: 'monitor', watcher: NO_ACTOR, id: ref.id });
  }
}
