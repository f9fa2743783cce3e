/**
 * Adds and removes worker nodes while the system runs. The main node directs each change, one at a time.
 *
 * To add a node, every node first learns its name, so that none receives a ref to an unknown node. To remove one:
 * 1. The program's actors on it, and their descendants, are marked as stopping.
 * 2. All other actors stop sending to it. It waits until no work is left, and stops its actors in order.
 * 3. All lanes to and from it are read to the end, so that each message is handled or becomes a dead letter.
 */

import { Cell } from '../cell/cell.ts';
import { optionInvalid } from '../diagnostics/option.ts';
import type { Milliseconds } from '../host/host.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { within } from '../kernel/timers.ts';
import { discarded, isLoss, isWhole, type Loss, NO_LOSS } from '../lifecycle/loss.ts';
import { Settling } from '../lifecycle/settling.ts';
import { Shutdown } from '../lifecycle/shutdown.ts';
import { type Stop, Stops } from '../lifecycle/stops.ts';
import type { Channel } from '../nodes/control.ts';
import { asked, listOf, measure, text } from '../nodes/control-check.ts';
import { LaneBarriers } from '../nodes/lane-barriers.ts';
import { NODES_MAX, systemStopped } from '../nodes/nodes.ts';
import { isCount, isId, MAIN_NODE } from '../nodes/wire.ts';
import type { Parent } from '../supervision/family.ts';
import { stopWaves } from '../supervision/stop-order.ts';

/** Starts and ends the threads of nodes. Implemented by hosts. */
export interface NodeThreads {
  /**
   * Validates a new node's name and options.
   *
   * @returns a function that starts the node under an index, and resolves when it is up
   * @throws TROUPE_OPTION_INVALID
   */
  prepare(name: string, options: object): (index: number) => Promise<void>;
  /** Stops restarting a node, awaits `drain`, and then ends its thread. */
  remove(index: number, drain: () => Promise<void>): Promise<void>;
}

type ScalingMessage =
  | { readonly op: 'node-added'; readonly node: number; readonly name: string }
  /** Answered when the receiver knows that the node is up, or permanently down. */
  | { readonly op: 'node-up' | 'node-gone'; readonly node: number }
  /** Answered when the node has read all that the receiver sent to it. */
  | { readonly op: 'node-leaving'; readonly node: number }
  /** The reply lists the ids of the receiver's children on the node, without those of services. */
  | { readonly op: 'node-children'; readonly node: number }
  /** To the leaving node: mark these actors and their descendants as stopping. */
  | { readonly op: 'node-mark'; readonly ids: readonly number[] }
  /** To the leaving node: wait for work for up to `wait`, and stop all actors within `timeout`. The reply is a `Loss`. */
  | {
      readonly op: 'node-drain';
      readonly ids: readonly number[];
      readonly wait: Milliseconds;
      readonly timeout: Milliseconds;
    }
  /** To the leaving node. Answered when the other nodes have read all that it sent. */
  | { readonly op: 'node-flush' };

const POLL: Milliseconds = 2;
/** The extra time that each step of a removal gets for its control messages. */
const GRACE: Milliseconds = 1_000;

export class Scaling implements KernelListener {
  private readonly kernel: Kernel;
  private readonly channel: Channel<ScalingMessage>;
  /** On the main node: the last change that was requested. */
  private last: Promise<unknown> = Promise.resolve();
  /** On the main node: the node that is being removed. */
  private leaving: number | undefined = undefined;
  /** On that node: the stop of its actors. */
  private stop: Stop | undefined = undefined;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    const barriers = kernel.use(LaneBarriers);
    const fromMain =
      <M>(handle: (message: M) => unknown) =>
      (from: number, message: M): unknown => {
        if (from !== MAIN_NODE) throw kernel.control.malformed(from, 'a change of nodes from the main node only');
        return handle(message);
      };
    const worker = ['node', (node: unknown) => isCount(node) && node > MAIN_NODE && node <= NODES_MAX] as const;
    this.channel = kernel.control.register<ScalingMessage>({
      'node-added': {
        fields: [worker, ['name', text]],
        handle: fromMain(({ node, name }) => kernel.nodeAdded(node, name)),
      },
      'node-up': { fields: [...asked, worker], handle: fromMain(({ node }) => kernel.nodes.whenUp(node)) },
      'node-gone': {
        fields: [...asked, worker],
        handle: fromMain(({ node }) => this.until(() => kernel.nodes.isGone(node), GRACE)),
      },
      'node-leaving': {
        fields: [...asked, worker],
        handle: fromMain(({ node }) => {
          kernel.nodes.leave(node);
          return barriers.whenRead(node);
        }),
      },
      'node-children': {
        fields: [...asked, worker],
        reply: listOf(isId),
        handle: fromMain(({ node }) => this.childrenOn(node)),
      },
      'node-mark': {
        fields: [...asked, ['ids', listOf(isId)]],
        handle: fromMain(async ({ ids }) => void (await kernel.use(Settling).mark(this.ownStop(), this.guests(ids)))),
      },
      'node-drain': {
        fields: [...asked, ['ids', listOf(isId)], ['wait', measure], ['timeout', measure]],
        reply: isLoss,
        handle: fromMain(({ ids, wait, timeout }) => this.drainHere(this.guests(ids), wait, timeout)),
      },
      'node-flush': {
        fields: asked,
        handle: fromMain(async () => {
          await Promise.all(kernel.nodes.othersUp().map((node) => barriers.whenRead(node)));
        }),
      },
    });
  }

  /** @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_NODE_START, TROUPE_STOPPED */
  add(threads: NodeThreads, name: string, options: object): Promise<void> {
    return this.inTurn(async () => {
      const { nodes } = this.kernel;
      const start = threads.prepare(name, options);
      const known = nodes.all.indexOf(name);
      if (known >= 0 && !nodes.isGone(known))
        throw optionInvalid('the name of a new node', 'a name that no running node has', name);
      // A name keeps its index, so that refs to the actors of a removed node stay valid, and dead.
      const node = known >= 0 ? known : nodes.count;
      if (node > NODES_MAX)
        throw optionInvalid(
          'the name of a new node',
          `that of a removed node, after ${NODES_MAX} different names`,
          name,
        );
      this.kernel.causality?.mustAdmit(node);
      const others = nodes.all.flatMap((_, other) => (other === MAIN_NODE || nodes.isGone(other) ? [] : [other]));
      this.kernel.nodeAdded(node, name);
      await Promise.all(
        others.map((other) => nodes.insist(other, () => this.channel.call(other, { op: 'node-added', node, name }))),
      );
      await start(node);
      await Promise.allSettled(others.map((other) => this.channel.call(other, { op: 'node-up', node })));
    });
  }

  /** @throws (rejects) TROUPE_NODE_UNKNOWN, TROUPE_OPTION_INVALID, TROUPE_STOPPED, TROUPE_MESSAGES_DISCARDED */
  remove(threads: NodeThreads, name: string, timeout: Milliseconds, discard: boolean): Promise<void> {
    return this.inTurn(async () => {
      const { nodes } = this.kernel;
      const node = nodes.indexOf(name);
      if (node === MAIN_NODE) throw optionInvalid('the node to remove', 'a worker node', name);
      // Let a restart finish, so that messages that are waiting for it are delivered.
      await within(this.kernel, timeout, nodes.whenUp(node));
      for (const listener of this.kernel.events.of('beforeStop')) await listener.beforeStop(node, timeout);
      if (nodes.isGone(node)) return;
      let loss = NO_LOSS;
      try {
        await threads.remove(node, async () => void (loss = await this.drain(node, timeout, discard)));
      } finally {
        this.leaving = undefined;
      }
      const known = nodes.othersUp().map((other) => this.channel.call(other, { op: 'node-gone', node }));
      await within(this.kernel, timeout + GRACE, Promise.allSettled(known));
      if (!isWhole(loss)) throw discarded(`Node ${name} was removed`, 'the timeout of removeNode', loss);
    });
  }

  /** A node that restarts during a removal has not been told about it. */
  onNodeUp(node: number): void {
    const { leaving } = this;
    if (leaving !== undefined && !this.kernel.nodes.isRemote(node))
      this.channel.call(node, { op: 'node-leaving', node: leaving }).catch(() => {});
  }

  private inTurn(change: () => Promise<void>): Promise<void> {
    const done = this.last.then(() => {
      if (this.kernel.nodes.isClosed || this.kernel.root.hasEnded) throw systemStopped();
      return change();
    });
    this.last = done.catch(() => {});
    return done;
  }

  /** Each step has a time limit, because a node that fails or hangs must not prevent the removal. */
  private async drain(node: number, timeout: Milliseconds, discard: boolean): Promise<Loss> {
    const { kernel, channel } = this;
    const { nodes, timers, lifecycle } = kernel;
    const { exits } = nodes;
    const all = (): number[] => [MAIN_NODE, ...nodes.othersUp()];
    const closeLanes = (): Promise<unknown> =>
      Promise.allSettled(all().map((to) => channel.call(to, { op: 'node-leaving', node })));
    const ids = new Set<number>();
    const findActors = (): Promise<unknown> => {
      const find = async (to: number): Promise<void> => {
        for (const id of (await channel.call(to, { op: 'node-children', node })) as number[]) ids.add(id);
      };
      return within(kernel, GRACE, Promise.allSettled(discard ? [] : all().map(find)));
    };
    await findActors();
    if (ids.size > 0) await within(kernel, GRACE, channel.call(node, { op: 'node-mark', ids: [...ids] }));
    const until = timers.now() + (discard ? 0 : timeout);
    const timeLeft = (): Milliseconds => Math.max(0, until - timers.now());
    this.leaving = node;
    await within(kernel, timeLeft(), closeLanes());
    await findActors();
    const wait = timeLeft();
    const drained = channel.call(node, { op: 'node-drain', ids: [...ids], wait, timeout }) as Promise<Loss>;
    const loss = await lifecycle.within(
      drained.catch(() => undefined),
      () => wait + timeout + 2 * GRACE,
    );
    // A full mailbox may have blocked a lane until now.
    await within(kernel, timeout + GRACE, closeLanes());
    await within(kernel, timeout + GRACE, channel.call(node, { op: 'node-flush' }));
    if (ids.size === 0) return NO_LOSS;
    return loss === undefined ? { ...NO_LOSS, node: nodes.nameOf(node) } : lifecycle.orderly.withExits(loss, exits);
  }

  private childrenOn(node: number): number[] {
    const { remoteChildren, lifecycle } = this.kernel;
    const ids: number[] = [];
    for (const { ref, parent } of remoteChildren.all()) {
      if (ref.nodeIndex !== node || lifecycle.orderly.isService(ref)) continue;
      let above: Parent | undefined = parent;
      while (above instanceof Cell && !lifecycle.orderly.isService(above.ref)) above = above.parent;
      if (!(above instanceof Cell)) ids.push(ref.id);
    }
    return ids;
  }

  /** Returns the local actors with these ids, in start order. */
  private guests(ids: readonly number[]): Cell[] {
    return ids.toSorted((a, b) => a - b).flatMap((id) => this.kernel.exported(id) ?? []);
  }

  private ownStop(): Stop {
    return (this.stop ??= this.kernel.use(Stops).open('all'));
  }

  private async drainHere(tops: readonly Cell[], wait: Milliseconds, timeout: Milliseconds): Promise<Loss> {
    const { kernel } = this;
    const { lifecycle, timers } = kernel;
    const stop = this.ownStop();
    const until = timers.now() + wait;
    const timeLeft = (): Milliseconds => Math.max(0, until - timers.now());
    await kernel.use(Settling).settle({ stop, tops, timeLeft, services: () => [kernel.index] });
    kernel.nodes.isDrained = true;
    lifecycle.endWithin(timeout);
    for (const wave of stopWaves(tops)) await lifecycle.orderly.stopChildrenFor(wave, true);
    const loss = await kernel.use(Stops).end(stop);
    await lifecycle.stopRemoteChildren();
    await kernel.use(Shutdown).closeResources();
    return loss;
  }

  /** Polls until a condition holds or the time is up. */
  private async until(holds: () => boolean, time: Milliseconds): Promise<void> {
    const { timers } = this.kernel;
    const end = timers.now() + time;
    while (!holds() && timers.now() < end) await new Promise<void>((resolve) => timers.after(POLL, resolve));
  }
}
