/**
 * Supervises the nodes of a system as actors are supervised: starts their threads, learns of their ends, restarts them
 * within an intensity, and tells all others. What the end of a node means for actors is their kernels' matter.
 *
 * Each pair of living threads has one channel of its own. A thread that starts is given its ends to all that live then,
 * also to those that still start; these are called to take theirs. So two that start at once miss each other in no order.
 */

import { MessageChannel, type MessagePort } from 'node:worker_threads';
import {
  type Counters,
  type Kernel,
  type KernelOptions,
  messagesLost,
  NodeLives,
  type Redelivery,
  STAT_COUNT,
  Stat,
  statsBlock,
} from '@troupe/actors';
import * as Comlink from 'comlink';
import type PQueue from 'p-queue';
import { threadError } from './errors.ts';
import { CALL_TIMEOUT, type NodeEnd, NodeLife } from './node-life.ts';
import type { NodePolicy } from './node-options.ts';
import type { NodeAdmin, NodePort } from './node-setup.ts';
import { Doorbell, VACANT } from './ring/index.ts';
import { RingRegistry } from './ring-registry.ts';
import type { RingTransport } from './ring-transport.ts';
import { Watchdog } from './watchdog.ts';

interface NodeSupervisorSetup {
  readonly kernel: Kernel;
  readonly transport: RingTransport;
  readonly nodes: readonly NodePolicy[];
  /** Of all nodes, main's first. */
  readonly names: readonly string[];
  readonly doorbells: SharedArrayBuffer;
  readonly cores: number;
  readonly ringBytes: number;
  readonly redelivery: readonly Redelivery[];
  readonly options: Partial<KernelOptions>;
}

interface Node {
  readonly index: number;
  readonly policy: NodePolicy;
  /** Of the life under way or to come. */
  stats: SharedArrayBuffer;
  life: NodeLife | undefined;
  lives: number;
  readonly record: NodeLives;
  /** Its last life ended while no handler ran, and nobody had ordered that: one that awaited may be at fault. */
  blamesWaiting: boolean;
  /** It was up once: from then on it is restarted. */
  hasStarted: boolean;
  /** Stays down. */
  isGone: boolean;
}

const STOPPED = 'the system was stopped';
/** How long a node may take to say that it is there, once its actors have ended. One that hangs never does. Milliseconds. */
const ANSWER_TIMEOUT = 500;
/** How long nodes have to end what runs on them. Milliseconds. */
const CLOSE_TIMEOUT = 2_000;
/** A start waits for files now and then: several of them use a core better than one. */
const STARTS_PER_CORE = 4;

export class NodeSupervisor {
  private readonly setup: NodeSupervisorSetup;
  private readonly nodes: Node[];
  private readonly watchdog: Watchdog;
  private readonly rings = new RingRegistry();
  /** Starts under way and to come. */
  private starts: Promise<PQueue> | undefined = undefined;
  private isClosing = false;
  private isRef = true;

  constructor(setup: NodeSupervisorSetup) {
    this.setup = setup;
    this.nodes = setup.nodes.map((policy, at) => ({
      index: at + 1,
      policy,
      stats: newStats(),
      life: undefined,
      lives: 0,
      record: new NodeLives(policy),
      blamesWaiting: false,
      hasStarted: false,
      isGone: false,
    }));
    this.watchdog = new Watchdog(setup.kernel.host.log, (name, why) => this.end(name, why));
  }

  /** Starts all nodes. @throws (rejects) TROUPE_NODE_START */
  async start(): Promise<void> {
    this.watchdog.start();
    const starts = await this.startQueue();
    // Those that wait for their turn when another has failed are not started any more.
    await Promise.all(
      this.nodes.map((node) => starts.add(() => (this.isClosing ? undefined : this.startThread(node)))),
    );
  }

  counters(): ReadonlyMap<string, Counters> {
    return new Map(this.nodes.map(({ policy, record, stats }) => [policy.name, record.counters(statsBlock(stats))]));
  }

  /**
   * Was there a moment at which no node, main included, had anything to do, and nothing was on its way? Each answers at a moment
   * of its own: 1. n1 is quiet, and says so; 2. n2 tells it something, which it reads; 3. n2 is quiet, and says so. Hence all are
   * asked twice, and none may have written to another in between. The second round follows at once, and what stays on a node
   * does not count: timers that beat leave room for both.
   *
   * @paper Mattern: Algorithms for distributed termination detection (1987)
   */
  async isQuiet(limit: number): Promise<boolean> {
    const until = performance.now() + limit;
    const before = await this.writtenIfQuiet(limit);
    if (before === undefined) return false;
    const after = await this.writtenIfQuiet(Math.max(0, until - performance.now()));
    return after?.every((frames, node) => frames === before[node]) ?? false;
  }

  /** Has all been read that was sent from or to any node? */
  async isRead(limit: number): Promise<boolean> {
    return (await this.askAll('isRead', (admin) => admin.isRead(), true, limit)).every(Boolean);
  }

  /** By node; undefined where one is not quiet. */
  private async writtenIfQuiet(limit: number): Promise<readonly unknown[] | undefined> {
    const { kernel, transport } = this.setup;
    if (!kernel.isQuiet || !transport.isQuiet) return undefined;
    const written = [
      transport.written,
      ...(await this.askAll('writtenIfQuiet', (admin) => admin.writtenIfQuiet(), 0, limit)),
    ];
    return written.includes(undefined) ? undefined : written;
  }

  /** Undefined for a node that is being restarted, or that takes longer than `limit` to say; `ofGone` for one that stays down. */
  private askAll<T>(
    what: string,
    ask: (admin: Comlink.Remote<NodeAdmin>) => Promise<T>,
    ofGone: T,
    limit: number,
  ): Promise<(T | undefined)[]> {
    // Without end, it would be none that a timer can count.
    const time = Math.min(limit, CALL_TIMEOUT);
    return Promise.all(
      this.nodes.map(({ life, isGone }) => (isGone ? ofGone : life?.call(what, ask, time).catch(() => undefined))),
    );
  }

  /** Ends a node's thread, as a crash would: it is restarted. */
  async kill(name: string, orderedBy: string): Promise<void> {
    await this.end(name, `it was killed by order of ${orderedBy}`, orderedBy);
  }

  setRef(isRef: boolean): void {
    this.isRef = isRef;
    for (const { life } of this.nodes) life?.setRef(isRef);
  }

  /** The system ends: nodes that are not up come up no more, and what waits for them is given up. Those that hang are not waited for. */
  async halt(): Promise<void> {
    this.isClosing = true;
    this.watchdog.stop();
    await Promise.all(
      this.nodes.map(async (node) => {
        const { life } = node;
        if (life === undefined) this.settle(node, STOPPED, true);
        else if (!life.isUp || !(await answers(life))) await life.terminate(STOPPED);
      }),
    );
  }

  /** Ends all nodes. What is in their rings is counted, whoever of them ends first. */
  async close(): Promise<void> {
    await Promise.all(
      this.nodes.map(async ({ life }) => {
        if (life?.isUp) await life.call('close', (admin) => admin.close(), CLOSE_TIMEOUT).catch(() => {});
        await life?.terminate(STOPPED);
      }),
    );
    this.passOnRings();
  }

  /** Resolves when the node takes frames. @throws (rejects) TROUPE_NODE_START */
  private async startThread(node: Node): Promise<void> {
    const { kernel, transport } = this.setup;
    const { index, stats } = node;
    const home = new MessageChannel();
    const ports: NodePort[] = [{ node: 0, life: 1, port: home.port1 }];
    const meetings: { readonly other: NodeLife; readonly port: MessagePort }[] = [];
    for (const { index: other, life, lives } of this.nodes) {
      if (other === index || life === undefined) continue;
      const channel = new MessageChannel();
      ports.push({ node: other, life: lives, port: channel.port1 });
      meetings.push({ other: life, port: channel.port2 });
    }
    const number = ++node.lives;
    let life: NodeLife;
    try {
      life = this.newLife(node, ports);
    } catch (error) {
      for (const { port } of [{ port: home.port2 }, ...meetings]) port.close();
      // Without a thread nothing else tells of this end, which brings the next try.
      this.onEnd(node, { reason: 'there was no thread for it', error, orderedBy: undefined });
      throw error;
    }
    life.setRef(this.isRef);
    node.life = life;
    transport.connect(index, home.port2, number);
    for (const { other, port } of meetings)
      other.notify('connect', (admin) => admin.connect(index, Comlink.transfer(port, [port]), number));
    await life.ready();
    node.hasStarted = true;
    node.record.up();
    if (this.isClosing || node.life !== life) return;
    this.watchdog.watch(node.policy.name, life.worker, stats, node.policy.hangTimeout);
    kernel.nodeUp(index);
  }

  /** @throws TROUPE_NODE_START where there is no thread for it */
  private newLife(node: Node, ports: readonly NodePort[]): NodeLife {
    const { kernel, names, doorbells, cores, ringBytes, redelivery, options } = this.setup;
    const { index, stats, lives } = node;
    this.rings.begins(index, lives);
    // Those that nobody has offered to the last life.
    const heirlooms = this.rings.heirlooms(index);
    return new NodeLife(
      node.policy,
      {
        index,
        life: lives,
        nodes: names,
        options,
        causality: kernel.causality?.system?.begins(index, lives),
        stats,
        doorbells,
        cores,
        ringBytes,
        redelivery,
        blamesWaiting: node.blamesWaiting,
        firstId: node.record.firstId,
        ports,
        gone: kernel.nodes.gone(),
        heirlooms,
      },
      kernel.host.log,
      {
        ended: (end) => this.onEnd(node, end),
        lingers: (reason) => this.onLingering(node, reason),
        made: (notice) => {
          if (notice.node !== 0) this.rings.made(index, notice);
        },
        settled: (id) => this.rings.settled(index, id),
        refused: () => kernel.refusals.add('a report', { from: node.policy.name }),
      },
    );
  }

  /** Ends a thread for a reason; what follows is as after any other end. */
  private async end(name: string, why: string, orderedBy?: string): Promise<void> {
    const node = this.nodes.find(({ policy }) => policy.name === name);
    if (node === undefined)
      throw threadError(
        'TROUPE_NODE_UNKNOWN',
        `Expected one of the nodes [${this.setup.names.slice(1).join(', ')}], got '${name}'.`,
        { node: name },
      );
    if (node.isGone) throw this.setup.kernel.control.nodeDown(node.index);
    await node.life?.terminate(why, orderedBy);
  }

  private onLingering(node: Node, reason: string): void {
    const { kernel } = this.setup;
    const { name } = node.policy;
    kernel.host.log.warn(
      { node: name, reason },
      'a node is being ended, and has not ended yet: a native call there has not returned',
    );
    kernel.observers.tell({ type: 'node-lingers', node: name, reason });
  }

  private onEnd(node: Node, { reason, error, orderedBy }: NodeEnd): void {
    const { kernel, doorbells } = this.setup;
    const { name } = node.policy;
    this.watchdog.forget(name);
    node.life = undefined;
    new Doorbell(doorbells, node.index, () => {}).set(VACANT);
    // At the first start whoever waits for it is told, and the system does not come to be.
    if (!node.hasStarted) return;
    const delay = this.isClosing ? undefined : node.record.nextStart(performance.now(), kernel.host.choose);
    const isFinal = delay === undefined;
    const { [Stat.Turns]: turns, [Stat.Serving]: serving } = statsBlock(node.stats);
    // One that has not begun to serve says nothing of the life before.
    if (turns !== 0) node.blamesWaiting = orderedBy === undefined && serving !== 1;
    const lost = this.settle(node, reason, isFinal);
    if (this.isClosing) return;
    const fields = { node: name, reason, lost, restarts: !isFinal, delay };
    if (orderedBy === undefined) kernel.host.log.error({ ...fields, err: error }, 'a node has ended');
    else kernel.host.log.warn({ ...fields, orderedBy }, 'a node was ended by order');
    kernel.nodeDown(node.index, reason, isFinal, lost, delay);
    this.passOnRings();
    if (delay === 0) void this.restart(node);
    else if (delay !== undefined) kernel.timers.after(delay, () => void this.restart(node));
  }

  /** Settles the account of a life that has ended, and tells all others. @returns how many messages were lost with it */
  private settle(node: Node, reason: string, isFinal: boolean): number {
    const { kernel, transport } = this.setup;
    node.isGone = isFinal;
    const stats = statsBlock(node.stats);
    const lost = transport.disconnect(node.index, isFinal) + this.rings.ended(node.index) + messagesLost(stats);
    if (lost > 0) kernel.deadLetters.count('lost-with-node', lost);
    for (const other of this.nodes)
      other.life?.notify('disconnect', (admin) => admin.disconnect(node.index, reason, isFinal));
    // New ones at once: whoever reads counters from now on must not find the old ones twice.
    kernel.causality?.system?.ended(node.index, reason, kernel.host.clock.now(), !this.isClosing);
    node.record.over(stats);
    node.stats = newStats();
    return lost;
  }

  /** Rings whose writer is dead, and whose reader has begun a new life without them, or never will. */
  private passOnRings(): void {
    for (const { index, life, isGone } of this.nodes) {
      const heirlooms = isGone || life !== undefined ? this.rings.heirlooms(index) : [];
      if (heirlooms.length === 0) continue;
      if (life !== undefined) {
        life.notify('inherit', (admin) => admin.inherit(heirlooms));
        continue;
      }
      for (const { id, from, memory } of heirlooms) {
        this.rings.settled(index, id);
        this.setup.transport.giveUpRing(from, index, memory);
      }
    }
  }

  /** A start takes a core for a while, and has a time limit: of any number of nodes only so many start at once. */
  private startQueue(): Promise<PQueue> {
    const concurrency = STARTS_PER_CORE * Math.max(1, this.setup.cores);
    return (this.starts ??= import('p-queue').then(({ default: Queue }) => new Queue({ concurrency })));
  }

  private async restart(node: Node): Promise<void> {
    const starts = await this.startQueue();
    await starts.add(async () => {
      if (this.isClosing) return;
      const start = this.startThread(node);
      const { life } = node;
      await start.catch(async (error) => {
        if (this.isClosing) return;
        this.setup.kernel.host.log.error({ node: node.policy.name, err: error }, 'a node could not be restarted');
        // Its end, if it has not come yet, brings the next try.
        await life?.terminate('it did not start in time');
      });
    });
  }
}

function answers(life: NodeLife): Promise<boolean> {
  return life
    .call('ready', (admin) => admin.ready(), ANSWER_TIMEOUT)
    .then(
      () => true,
      () => false,
    );
}

function newStats(): SharedArrayBuffer {
  return new SharedArrayBuffer(STAT_COUNT * Float64Array.BYTES_PER_ELEMENT);
}
