/** The supervisors' side of all children that live on other nodes: their starts, their ends, and their nodes' ends. */

import type { ActorType } from '../actor-type.ts';
import type { Cell } from '../cell.ts';
import { Chain } from '../chain.ts';
import type { Context } from '../context.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import { SHUTDOWN, type StopReason } from '../lifecycle/reason.ts';
import type { SpawnOptions } from '../lifecycle/spawn-options.ts';
import { mustStillRun } from '../lifecycle/spawning.ts';
import { offerKey } from '../naming/receptionist.ts';
import { SetsByKey } from '../naming/sets-by-key.ts';
import type { MessageOf } from '../nodes/control.ts';
import { Queue } from '../queue.ts';
import type { ActorRef, OwnedRef } from '../ref.ts';
import type { ChildPolicy } from './policy.ts';
import { RemoteChild } from './remote-child.ts';

/** Ends kept for spawns under way: of more, the oldest are let go of. */
const EARLY_MAX = 1_024;

/** Restarts ordered on one node and not answered yet, well below the requests that a node takes: more wait for their turn. */
const RESTARTS_OPEN_MAX = 16_384;

/** All children of this node's actors that live on other nodes. */
export class RemoteChildren {
  private readonly kernel: Kernel;
  private readonly byNode = new Map<number, Map<number, RemoteChild>>();
  /** By node: those that ended with it, and were neither started again nor given up. */
  private readonly lost = new SetsByKey<number, RemoteChild>();
  /** By supervisor: those that it has no more, but whose stop is under way. They have their names still. */
  readonly leaving = new SetsByKey<Cell, ActorRef>();
  /** Nodes that were asked whether they still answer, long ago, and have not. */
  readonly silent = new Set<number>();
  private readonly onNoneLost: { readonly node: number; readonly resolve: () => void }[] = [];
  /** By node: how many restarts have their turn, and those that wait for it. */
  private readonly restarts: { open: number; readonly waiting: Queue<() => void> }[] = [];
  private spawning = 0;
  /** By node and the name that it is to have: who has ordered a start that is under way, and when that is over. */
  private readonly named = new Map<string, { readonly by: Context | undefined; readonly over: Promise<void> }>();
  /** Ends that arrived while spawns were under way: perhaps before the one that they belong to had returned here. */
  private readonly early = new Map<string, { readonly isGone: boolean; readonly reason: StopReason }>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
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
        // 1. The order is sent; 2. the supervisor is told to end; 3. the child starts, and has its name; 4. the next incarnation
        // starts it again, and must not meet it. An end that still waits for a handler has yet to stop the children: this one too.
        if (parent.isBusy && ctx?.revoked === false) this.adopt(parent, node, id, type, order, life);
        else if (life === kernel.nodes.life(node)) {
          kernel.names.forgo(kernel.refs.remote(node, id, type.interface, order.name));
          // Where its node ends, so does the child.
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

  /** @returns what is to be called when that start is over */
  private noteNamed(key: string, by: Context | undefined): () => void {
    const { promise: over, resolve } = Promise.withResolvers<void>();
    this.named.set(key, { by, over });
    return () => {
      if (this.named.get(key)?.over === over) this.named.delete(key);
      resolve();
    };
  }

  /** The supervisor's turn, while the node is up: one that is down holds up nothing else. @returns what gives the turn back */
  private async turnOn(node: number, parent: Cell, ctx: Context | undefined, named?: string): Promise<() => void> {
    for (;;) {
      await this.kernel.nodes.whenUp(node);
      mustStillRun(parent, ctx);
      const end = await this.kernel.supervisorOf(parent).turn();
      // 1. A start is ordered; 2. its incarnation ends without waiting for it; 3. the next orders it again, and would meet that
      // child, whose name is given up only when its start is answered. One on another node is not waited for: that node may hang.
      const earlier = named === undefined ? undefined : this.named.get(named);
      if (earlier?.by?.revoked) await earlier.over;
      if (this.kernel.isUp(node)) return end;
      end();
    }
  }

  /** The actor has started, in that life of its node; or it is there as it was in a snapshot. */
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
    (parent.extra.children ??= new Chain()).add(child);
    let children = this.byNode.get(node);
    if (children === undefined) this.byNode.set(node, (children = new Map()));
    children.set(id, child);
    kernel.names.started(parent, child);
    const early = this.early.get(`${node}/${id}`);
    this.early.delete(`${node}/${id}`);
    if (early?.isGone) this.onChildGone(node, id, early.reason);
    else if (early !== undefined) this.onChildEnded(node, id, early.reason);
    // The answer may have been its node's last word, and that node's end was told before this child was known.
    else if (life !== kernel.nodes.life(node)) {
      this.lose(child);
      child.hasEnded = true;
      kernel.supervisorOf(parent).onNodeEnd([child], { kind: 'killed', error: kernel.control.nodeDown(node) });
    }
    return ref;
  }

  /** Orders a restart, now or in its turn: a node that comes back may have had more children than it takes requests. */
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

  /** Whether a node answers at all; after so long without a word, and until one comes, it is among the `silent`. */
  async answers(node: number, patience: Milliseconds): Promise<boolean> {
    const { timers, control } = this.kernel;
    const timer = timers.after(patience, () => this.silent.add(node));
    const answers = await control.call(node, { op: 'answer-me' }).then(
      () => true,
      () => false,
    );
    timers.cancel(timer);
    this.silent.delete(node);
    return answers;
  }

  /** A child that was lost is started again. */
  found(child: RemoteChild): void {
    if (!child.isLost) return;
    child.isLost = false;
    this.settle(child);
  }

  /** Resolves when all children that ended with an earlier life of the node have been started again, or given up. */
  async startedAgain(node: number): Promise<void> {
    if (this.lost.of(node).size === 0) return;
    await new Promise<void>((resolve) => this.onNoneLost.push({ node, resolve }));
  }

  find(node: number, id: number): RemoteChild | undefined {
    return this.byNode.get(node)?.get(id);
  }

  forget(child: RemoteChild): void {
    child.parent.more?.children?.remove(child);
    this.byNode.get(child.ref.nodeIndex)?.delete(child.ref.id);
    // Not when it was started again: that word could reach home after the next end of its node, and be taken to be about that.
    if (child.wasLost) this.kernel.names.setAwaited(child.ref, false);
    this.settle(child);
  }

  private lose(child: RemoteChild): void {
    child.isLost = true;
    this.lost.add(child.ref.nodeIndex, child);
    if (!child.wasLost) this.kernel.names.setAwaited(child.ref, child.policy.restart !== 'temporary');
    child.wasLost = true;
  }

  private settle(child: RemoteChild): void {
    const node = child.ref.nodeIndex;
    if (!this.lost.delete(node, child) || this.lost.of(node).size > 0) return;
    for (let at = this.onNoneLost.length - 1; at >= 0; at--)
      if (this.onNoneLost[at]?.node === node) this.onNoneLost.splice(at, 1)[0]?.resolve();
  }

  onChildEnded(node: number, id: number, reason: StopReason): void {
    const child = this.find(node, id);
    if (child === undefined) this.arrivedEarly(node, id, { isGone: false, reason });
    if (child?.ended(reason)) this.kernel.supervisorOf(child.parent).onEnd(child, reason);
  }

  /** It was stopped for good, by someone's order there. */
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
    const byParent = new Map<Cell, RemoteChild[]>();
    for (const child of this.byNode.get(node)?.values() ?? []) {
      this.lose(child);
      // Its stop was under way: its node's end is its own. Started again, it would only be stopped again, and may end its node by that.
      if (child.isDiscarded) child.discard(SHUTDOWN, () => {});
      if (child.hasEnded || child.isDiscarded) continue;
      child.hasEnded = true;
      const siblings = byParent.get(child.parent);
      if (siblings === undefined) byParent.set(child.parent, [child]);
      else siblings.push(child);
    }
    for (const [parent, children] of byParent) this.kernel.supervisorOf(parent).onNodeEnd(children, reason);
  }
}

/** A mailbox's coalescing keys are functions: they can't cross threads, and belong in the definition. */
function withoutFunctions(mailbox: SpawnOptions['mailbox']): SpawnOptions['mailbox'] {
  for (const [kind, options] of Object.entries(mailbox?.kinds ?? {})) {
    if (options?.key !== undefined) {
      throw actorError(
        'TROUPE_OPTION_INVALID',
        `Expected mailbox.kinds.${kind}.key in the definition, got it in the options of a spawn on another node: functions can't cross threads.`,
      );
    }
  }
  return mailbox;
}
