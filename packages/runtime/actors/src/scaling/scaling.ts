/**
 * Adds and removes worker nodes while the system runs. The main node directs each change, one at a time.
 *
 * To add a node, every node first learns its name, so that none receives a ref to an unknown node. To remove one:
 * 1. Every node stops sending messages to it, and waits until it has read the earlier ones.
 * 2. It handles its queued messages and stops its actors.
 * 3. All lanes to and from it are read to the end, so that each message is handled or becomes a dead letter.
 */

import { optionInvalid } from '../diagnostics/option.ts';
import type { Milliseconds } from '../host/host.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { within } from '../kernel/timers.ts';
import { Shutdown } from '../lifecycle/shutdown.ts';
import type { Channel } from '../nodes/control.ts';
import { asked, measure, text } from '../nodes/control-check.ts';
import { LaneBarriers } from '../nodes/lane-barriers.ts';
import { NODES_MAX, systemStopped } from '../nodes/nodes.ts';
import { isCount, MAIN_NODE } from '../nodes/wire.ts';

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
  /** To the leaving node: handle queued messages for up to `wait`, and stop all actors within `timeout`. */
  | { readonly op: 'node-drain'; readonly wait: Milliseconds; readonly timeout: Milliseconds }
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
      'node-drain': {
        fields: [...asked, ['wait', measure], ['timeout', measure]],
        handle: fromMain(({ wait, timeout }) => this.drainHere(wait, timeout)),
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

  /** @throws (rejects) TROUPE_NODE_UNKNOWN, TROUPE_OPTION_INVALID, TROUPE_STOPPED */
  remove(threads: NodeThreads, name: string, timeout: Milliseconds): Promise<void> {
    return this.inTurn(async () => {
      const { nodes } = this.kernel;
      const node = nodes.indexOf(name);
      if (node === MAIN_NODE) throw optionInvalid('the node to remove', 'a worker node', name);
      // Let a restart finish, so that messages that are waiting for it are delivered.
      await within(this.kernel, timeout, nodes.whenUp(node));
      for (const listener of this.kernel.events.of('beforeStop')) await listener.beforeStop(node, timeout);
      if (nodes.isGone(node)) return;
      this.leaving = node;
      try {
        await threads.remove(node, () => this.drain(node, timeout));
      } finally {
        this.leaving = undefined;
      }
      const known = nodes.othersUp().map((other) => this.channel.call(other, { op: 'node-gone', node }));
      await within(this.kernel, timeout + GRACE, Promise.allSettled(known));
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
  private async drain(node: number, timeout: Milliseconds): Promise<void> {
    const { nodes, timers } = this.kernel;
    const closeLanes = (): Promise<unknown> =>
      Promise.allSettled(
        [MAIN_NODE, ...nodes.othersUp()].map((to) => this.channel.call(to, { op: 'node-leaving', node })),
      );
    const until = timers.now() + timeout;
    await within(this.kernel, timeout, closeLanes());
    const wait = Math.max(0, until - timers.now());
    await within(this.kernel, wait + timeout + GRACE, this.channel.call(node, { op: 'node-drain', wait, timeout }));
    // A full mailbox may have blocked a lane until now.
    await within(this.kernel, timeout + GRACE, closeLanes());
    await within(this.kernel, timeout + GRACE, this.channel.call(node, { op: 'node-flush' }));
  }

  private async drainHere(wait: Milliseconds, timeout: Milliseconds): Promise<void> {
    const { lifecycle } = this.kernel;
    await this.until(() => this.kernel.isQuiet, wait);
    this.kernel.nodes.isDrained = true;
    lifecycle.endWithin(timeout);
    await lifecycle.stopRemoteChildren();
    await this.kernel.use(Shutdown).closeResources();
  }

  /** Polls until a condition holds or the time is up. */
  private async until(holds: () => boolean, time: Milliseconds): Promise<void> {
    const { timers } = this.kernel;
    const end = timers.now() + time;
    while (!holds() && timers.now() < end) await new Promise<void>((resolve) => timers.after(POLL, resolve));
  }
}
