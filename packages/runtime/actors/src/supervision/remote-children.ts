/** The supervisor's side of remote children: spawning them, and handling their failures and those of their nodes. */

import type { Cell } from '../cell/cell.ts';
import type { Context } from '../cell/context.ts';
import { Chain } from '../collections/chain.ts';
import { Queue } from '../collections/queue.ts';
import { SetsByKey } from '../collections/sets-by-key.ts';
import type { ActorType } from '../definition/actor-type.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { SHUTDOWN, type StopReason } from '../lifecycle/reason.ts';
import { offerKey } from '../lifecycle/registry-keys.ts';
import { Shutdown } from '../lifecycle/shutdown.ts';
import type { SpawnOptions } from '../lifecycle/spawn-options.ts';
import { mustStillRun } from '../lifecycle/spawning.ts';
import type { MessageOf } from '../nodes/control-messages.ts';
import type { ActorRef, OwnedRef } from '../send/ref.ts';
import type { ChildPolicy } from './policy.ts';
import { RemoteChild } from './remote-child.ts';
import { RestartBudget } from './restart-budget.ts';

/** The most entries in `early`. The oldest is evicted. */
const EARLY_MAX = 1_024;

/** The most restart requests in flight to one node, well below its request limit. Further restarts are queued. */
const RESTARTS_OPEN_MAX = 16_384;

/** All remote children of this node's actors. */
export class RemoteChildren {
  private readonly kernel: Kernel;
  private readonly byNode = new Map<number, Map<number, RemoteChild>>();
  private readonly formerParents = new WeakMap<ActorRef, Cell>();
  /** By node: children that were lost when it exited, and have been neither restarted nor given up. */
  private readonly lost = new SetsByKey<number, RemoteChild>();
  /** By supervisor: removed children that are still stopping, and so still hold their names. */
  readonly leaving = new SetsByKey<Cell, ActorRef>();
  /** Nodes that have not replied to a liveness check in time. */
  readonly silent = new Set<number>();
  private readonly onNoneLost: { readonly node: number; readonly resolve: () => void }[] = [];
  /** By node: the number of restarts in flight, and the queued ones. */
  private readonly restarts: { open: number; readonly waiting: Queue<() => void> }[] = [];
  private readonly budget: RestartBudget;
  private spawning = 0;
  /**
   * Named spawns in progress, by node and name: the incarnation that requested each, and a promise of its completion.
   */
  private readonly named = new Map<string, { readonly by: Context | undefined; readonly over: Promise<void> }>();
  /**
   * End notifications for unknown children, received during a spawn. They may have overtaken the reply to that spawn.
   */
  private readonly early = new Map<string, { readonly isGone: boolean; readonly reason: StopReason }>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.budget = new RestartBudget(kernel);
  }

  async spawn(
    parent: Cell,
    node: number,
    type: ActorType,
    argument: unknown,
    options: SpawnOptions | undefined,
    policy: ChildPolicy,
  ): Promise<OwnedRef<unknown>> {
    const { kernel } = this;
    const order: MessageOf<'spawn'> = {
      op: 'spawn',
      parent: kernel.refs.exportId(parent),
      key: type.key,
      url: type.url,
      argument: kernel.copy(argument, 'argument'),
      name: options?.name,
      mailbox: withoutFunctions(options?.mailbox),
      policy,
      offer: options?.offer === undefined ? undefined : offerKey(options.offer === true ? type : options.offer),
      id: 0,
      reason: undefined,
    };
    const { ctx } = parent;
    (parent.ensureCold().spawnedOn ??= new Set()).add(node);
    const named = order.name === undefined ? undefined : `${node}/${order.name}`;
    const end = await this.turnOn(node, parent, ctx, named);
    let over: (() => void) | undefined;
    this.spawning++;
    try {
      mustStillRun(parent, ctx);
      if (named !== undefined) over = this.noteNamed(named, ctx);
      const life = kernel.nodes.life(node);
      const id = (await kernel.control.call(node, order)) as number;
      try {
        mustStillRun(parent, ctx);
      } catch (error) {
        // The supervisor was told to stop while the child was starting. The child must be stopped, or its name would
        // clash when the next incarnation spawns it again. If the supervisor is still waiting for a handler, it has not
        // stopped its children yet, so adopting the child is enough.
        if (parent.isBusy && ctx?.revoked === false) this.adopt(parent, node, id, type, order, life);
        else if (life === kernel.nodes.life(node)) {
          kernel.ports.names.releaseName(kernel.refs.remote(node, id, type.interface, order.name));
          // If the call fails, the node has exited and the child is gone anyway.
          kernel.control.call(node, { op: 'child-discard', id, reason: SHUTDOWN }).catch(() => {});
        }
        throw error;
      }
      return this.adopt(parent, node, id, type, order, life) as unknown as OwnedRef<unknown>;
    } finally {
      over?.();
      end();
      if (--this.spawning === 0) this.early.clear();
    }
  }

  /** @returns a function to call when the spawn has finished */
  private noteNamed(key: string, by: Context | undefined): () => void {
    const { promise: over, resolve } = Promise.withResolvers<void>();
    this.named.set(key, { by, over });
    return () => {
      if (this.named.get(key)?.over === over) this.named.delete(key);
      resolve();
    };
  }

  /**
   * Takes the supervisor's turn once the node is up, so that a node that is down blocks nothing else.
   *
   * @returns a function that releases the turn
   */
  private async turnOn(node: number, parent: Cell, ctx: Context | undefined, named?: string): Promise<() => void> {
    for (;;) {
      await this.kernel.nodes.whenUp(node);
      mustStillRun(parent, ctx);
      const end = await this.kernel.supervisorOf(parent).turn();
      // An earlier incarnation may have left a spawn with the same name in flight. That name is released only when the
      // spawn is answered, so wait for it. A spawn on a different node is not awaited, because that node may be hung.
      const earlier = named === undefined ? undefined : this.named.get(named);
      if (earlier?.by?.revoked) await earlier.over;
      if (this.kernel.isUp(node)) return end;
      end();
    }
  }

  /** Registers a child that started in incarnation `life` of its node, or that was restored from a snapshot. */
  adopt(
    parent: Cell,
    node: number,
    id: number,
    type: ActorType,
    order: MessageOf<'spawn'>,
    life = this.kernel.nodes.life(node),
  ): ActorRef {
    const { kernel } = this;
    const ref = kernel.refs.remote(node, id, type.interface, order.name);
    const child = new RemoteChild(parent, ref, order);
    (parent.ensureCold().children ??= new Chain()).add(child);
    const children = this.byNode.getOrInsertComputed(node, () => new Map());
    children.set(id, child);
    kernel.ports.names.started(parent, child);
    const early = this.early.get(`${node}/${id}`);
    this.early.delete(`${node}/${id}`);
    if (early?.isGone) this.onChildGone(node, id, early.reason);
    else if (early !== undefined) this.onChildEnded(node, id, early.reason);
    // The node exited just after it replied, and its exit was handled before this child was registered.
    else if (life !== kernel.nodes.life(node)) {
      this.lose(child);
      child.hasEnded = true;
      kernel.supervisorOf(parent).onNodeEnd([child], kernel.nodes.endOf(node));
    }
    return ref;
  }

  /**
   * Runs a restart request, or queues it. A restarted node may have had more children than it accepts concurrent
   * requests.
   */
  inTurn(node: number, order: () => Promise<void>): Promise<void> {
    const restarts = (this.restarts[node] ??= { open: 0, waiting: new Queue() });
    return new Promise((resolve, reject) => {
      const over = (): void => {
        restarts.open--;
        if (restarts.waiting.size > 0) restarts.waiting.shift()();
      };
      const begin = (): void => {
        restarts.open++;
        order().then(resolve, reject).finally(over);
      };
      if (restarts.open < RESTARTS_OPEN_MAX) begin();
      else restarts.waiting.push(begin);
    });
  }

  /** Checks whether a node responds. If the reply is late, the node is in `silent` until it arrives. */
  async answers(node: number, timeout: Milliseconds): Promise<boolean> {
    const { timers, control } = this.kernel;
    const timer = timers.after(timeout, () => this.silent.add(node));
    const answers = await control.call(node, { op: 'answer-me' }).then(
      () => true,
      () => false,
    );
    timers.cancel(timer);
    this.silent.delete(node);
    return answers;
  }

  /** Records that a lost child has been restarted. */
  found(child: RemoteChild): void {
    if (!child.isLost) return;
    child.isLost = false;
    this.settle(child);
  }

  /** Resolves when all children lost with an earlier incarnation of the node have been restarted or given up. */
  async startedAgain(node: number): Promise<void> {
    if (this.lost.of(node).size === 0) return;
    await new Promise<void>((resolve) => this.onNoneLost.push({ node, resolve }));
  }

  *all(): Iterable<RemoteChild> {
    for (const children of this.byNode.values()) yield* children.values();
  }

  find(node: number, id: number): RemoteChild | undefined {
    return this.byNode.get(node)?.get(id);
  }

  /** Also knows the children that have stopped, whose asks may fail after their end is reported. */
  parentOf(ref: ActorRef): Cell | undefined {
    return this.find(ref.nodeIndex, ref.id)?.parent ?? this.formerParents.get(ref);
  }

  forget(child: RemoteChild): void {
    this.formerParents.set(child.ref, child.parent);
    child.parent.cold?.children?.remove(child);
    this.byNode.get(child.ref.nodeIndex)?.delete(child.ref.id);
    // Clear this here rather than on restart. That message could reach the main node after the node's next exit, and be
    // misapplied.
    if (child.wasLost) this.kernel.ports.names.setAwaited(child.ref, false);
    this.settle(child);
  }

  private lose(child: RemoteChild): void {
    child.isLost = true;
    this.lost.add(child.ref.nodeIndex, child);
    if (!child.wasLost) this.kernel.ports.names.setAwaited(child.ref, child.policy.restart !== 'temporary');
    child.wasLost = true;
  }

  private settle(child: RemoteChild): void {
    const node = child.ref.nodeIndex;
    child.onSettled();
    if (!this.lost.delete(node, child) || this.lost.of(node).size > 0) return;
    for (let at = this.onNoneLost.length - 1; at >= 0; at--)
      if (this.onNoneLost[at]?.node === node) this.onNoneLost.splice(at, 1)[0]?.resolve();
  }

  onChildEnded(node: number, id: number, reason: StopReason): void {
    const child = this.find(node, id);
    if (child === undefined) this.arrivedEarly(node, id, { isGone: false, reason });
    if (child?.ended(reason)) this.kernel.supervisorOf(child.parent).onEnd(child, reason);
  }

  /** Handles a child that was stopped permanently on its own node. */
  onChildGone(node: number, id: number, reason: StopReason): void {
    const child = this.find(node, id);
    if (child === undefined) this.arrivedEarly(node, id, { isGone: true, reason });
    else this.forget(child);
  }

  private arrivedEarly(node: number, id: number, end: { readonly isGone: boolean; readonly reason: StopReason }): void {
    if (this.spawning === 0) return;
    if (this.early.size >= EARLY_MAX) this.early.delete(this.early.keys().next().value as string);
    this.early.set(`${node}/${id}`, end);
  }

  onNodeDown(node: number, reason: StopReason): void {
    const pause = this.budget.onExit(node);
    const ended: RemoteChild[] = [];
    for (const child of this.byNode.get(node)?.values() ?? []) {
      this.lose(child);
      if (pause > 0 && this.isMember(child)) child.pause(pause);
      // The child was being stopped, so treat it as stopped. Restarting it only to stop it might crash the node again.
      if (child.isDiscarded) child.discard(SHUTDOWN, () => {});
      if (child.hasEnded || child.isDiscarded) continue;
      child.hasEnded = true;
      ended.push(child);
    }
    const byParent = Map.groupBy(ended, ({ parent }) => parent);
    for (const [parent, children] of byParent) this.kernel.supervisorOf(parent).onNodeEnd(children, reason);
  }

  /** Whether the child is an actor of a service, and restarts with a backoff. */
  private isMember({ ref, policy }: RemoteChild): boolean {
    return policy.backoff.min > 0 && this.kernel.use(Shutdown).stages.has(ref);
  }
}

/** Rejects coalescing `key` functions, which cannot cross threads and must be in the definition. */
function withoutFunctions(mailbox: SpawnOptions['mailbox']): SpawnOptions['mailbox'] {
  for (const [kind, options] of Object.entries(mailbox?.kinds ?? {})) {
    if (options?.key !== undefined) {
      throw actorError(
        'TROUPE_OPTION_INVALID',
        `Cannot pass mailbox.kinds.${kind}.key to a spawn on another node, because functions cannot cross threads. Put it in the definition.`,
      );
    }
  }
  return mailbox;
}
