/**
 * The stops in progress on one node: which actors they cover, which messages those accept, and which tells were lost.
 * The actors have a flag that sends their deliveries down the slow path, so other actors pay nothing for the counting.
 */

import type { AskRequest } from '../ask/ask-request.ts';
import { ASK, Cell, Flag, type Origin } from '../cell/cell.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Held } from '../mailbox/held.ts';
import type { Channel } from '../nodes/control.ts';
import { asked, text } from '../nodes/control-check.ts';
import { LaneBarriers } from '../nodes/lane-barriers.ts';
import { isId, packedSender } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';
import { whileNodeAnswers } from '../supervision/remote-child.ts';
import { isLoss, type Loss, NO_LOSS, sumOf, Tally } from './loss.ts';
import { Shutdown } from './shutdown.ts';
import { interruptedTells, isInStartHook, isTell } from './unfinished-work.ts';

/** The key of the stop of the whole system. */
export const SYSTEM = 'system';
/** In virtual time, an endless exchange takes no time. The wait for it ends after about this many messages. */
const TIMELESS_MAX = 250_000;
/** How long an actor's turn to stop waits for the messages that are on their way to it, in milliseconds. */
const FLUSH_MAX = 5_000;
const NONE: readonly Stop[] = [];

/**
 * - `tree`: one actor and its descendants, which reject later messages from others.
 * - `all`: the program's actors in the system or on one node, which accept all messages.
 * - `idle`: the program's actors, which are only waited for and do not stop.
 */
export type Scope = 'tree' | 'all' | 'idle';

type StopsMessage =
  /** Follows the sender's messages, and precedes those of the `stopped` hook of the actor `id`. */
  | { readonly op: 'stop-hook'; readonly key: string; readonly id: number }
  /** The reply is a `Loss`. */
  | { readonly op: 'stop-end'; readonly key: string };

/** One node's part of one stop. */
export class Stop {
  readonly key: string;
  readonly scope: Scope;
  /** The serial number of the node's youngest actor when the stop began. */
  readonly lastSerial: number;
  readonly cells: Cell[] = [];
  /** The nodes that the actors are known to be on, including this one. */
  readonly nodes = new Set<number>();
  /** The nodes on which the local actors have ever spawned. A child that was lost there may be forgotten. */
  readonly spawnedOn = new Set<number>();
  /** Shared by the actors that are part of no other stop. */
  readonly alone: readonly Stop[] = [this];
  /** The actors to wait for before the tree is walked again. */
  readonly active = new Set<Cell>();
  /** The senders whose `stopped` hook has begun. */
  readonly hooks = new Set<Origin>();
  /** The nodes whose earlier messages may not have arrived here. Undefined until that has been checked. */
  unread: Set<number> | undefined = undefined;
  /** Resolves when those nodes have confirmed that they have. */
  flushed: Promise<unknown> | undefined = undefined;
  received = 0;
  /** The time at the last multiple of `TIMELESS_MAX` messages. */
  countedAt = -1;
  hasServices = false;
  hasTimedOut = false;
  /** Whether an actor's turn to stop has come on this node. */
  isStopping = false;
  /** The serial numbers of the actors that have had that turn, until the system begins to stop its actors. */
  readonly stopped = new Set<number>();
  readonly lost = new Tally();
  /** The tells to such actors since the last round. They are lost if the wait goes on. */
  late = new Tally();
  node: string | undefined = undefined;

  constructor(key: string, scope: Scope, lastSerial: number) {
    this.key = key;
    this.scope = scope;
    this.lastSerial = lastSerial;
  }

  /** Whether everything that was sent to this node before the stop has arrived. */
  get isClosed(): boolean {
    return this.unread?.size === 0;
  }

  /** Whether a message that arrives now was certainly sent after the stop began. */
  isLater(sender: Origin): boolean {
    if (sender === undefined) return this.isClosed;
    const node = typeof sender === 'number' ? nodeOf(sender) : (sender as { readonly node?: number }).node;
    return node === undefined || !this.unread?.has(node);
  }
}

export class Stops implements KernelListener {
  private readonly kernel: Kernel;
  private readonly channel: Channel<StopsMessage>;
  private readonly byKey = new Map<string, Stop>();
  /** A million actors can be part of the system's stop, so those in no other stop are known by their flag alone. */
  private readonly bySerial = new Map<number, readonly Stop[]>();
  private system: Stop | undefined = undefined;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    const key = ['key', text] as const;
    this.channel = kernel.control.register<StopsMessage>({
      'stop-hook': {
        fields: [key, ['id', isId]],
        isOrdered: () => true,
        handle: (from, { key, id }) => void this.byKey.get(key)?.hooks.add(packedSender(from, id)),
      },
      'stop-end': { fields: [...asked, key], reply: isLoss, handle: (_from, { key }) => this.forget(key) },
    });
  }

  /** Returns this node's part of a stop. Without a key, it begins a new stop that this node directs. */
  open(scope: Scope, key = `${this.kernel.index}/${this.kernel.lifecycle.nextSerial()}`): Stop {
    const stop = this.byKey.getOrInsertComputed(key, () => new Stop(key, scope, this.kernel.lifecycle.lastSerial));
    stop.nodes.add(this.kernel.index);
    if (key === SYSTEM) this.system = stop;
    return stop;
  }

  find(key: string): Stop | undefined {
    return this.byKey.get(key);
  }

  add(stop: Stop, cell: Cell): void {
    const stops = this.of(cell);
    if (stops.includes(stop) || cell.cold?.isAbandoned) return;
    // With 'kill', the program has asked to discard the actor's messages.
    if (cell.policy.shutdown !== 'kill') {
      if (stop !== this.system || stops.length > 0 || cell.parent === undefined)
        this.bySerial.set(cell.serial, stops.length === 0 ? stop.alone : [...stops, stop]);
      if (stop !== this.system) stop.cells.push(cell);
      if (stop.scope === 'idle') cell.flags |= Flag.Awaited;
    }
    // The root's new children are services.
    if (cell.parent === undefined || stop.scope === 'idle') return;
    cell.record();
    cell.flags |= Flag.Ending;
    cell.ctx?.endStopWaits();
    if (cell.cold?.spawnedOn !== undefined) for (const node of cell.cold.spawnedOn) stop.spawnedOn.add(node);
  }

  /** Called when an actor with `Flag.Ending` spawns a child, here or on another node. */
  onSpawn(parent: Cell, child: Cell | number): void {
    for (const stop of this.of(parent)) {
      if (typeof child === 'number') stop.nodes.add(child);
      else if (child.type.core === undefined) this.add(stop, child);
    }
  }

  /** Called when the turn to stop has come for an actor. */
  onTurn(cell: Cell, isShuttingDown: boolean): void {
    for (const stop of this.of(cell)) {
      stop.isStopping = true;
      if (!isShuttingDown) stop.stopped.add(cell.serial);
    }
  }

  /** Called when an incarnation with `Flag.Ending` begins to end, before its work is interrupted. */
  onEnding(cell: Cell): void {
    this.lose(cell, interruptedTells(cell));
    const isCutOff = (cell.flags & Flag.Suspended) !== 0 && isInStartHook(cell) && !cell.cold?.isAbandoned;
    if (isCutOff && this.of(cell).some(({ scope }) => scope === 'all')) this.kernel.use(Shutdown).noteInterrupted(cell);
  }

  /** Records the loss of tells that an actor with `Flag.Ending` had accepted. */
  lose(cell: Cell, count: number): void {
    if (count > 0 && !cell.cold?.isAbandoned) for (const { lost } of this.of(cell)) lost.add(count, [cell]);
  }

  /** Called before the `stopped` hook of an actor with `Flag.Ending`. */
  onHook(cell: Cell): void {
    for (const { key, nodes, hooks } of this.of(cell)) {
      hooks.add(cell);
      for (const node of this.othersUp(nodes)) this.channel.send(node, { op: 'stop-hook', key, id: cell.serial });
    }
  }

  /** Records a tell to an actor that has stopped. It is a loss if a hook has sent it, or if the wait was cut short. */
  onTooLate(serial: number, target: ActorRef, origin: Origin): void {
    const sender = senderOf(origin);
    for (const stop of target.cell === undefined ? this.ofId(serial) : this.of(target.cell)) {
      const isOwn = this.isFromInside(stop, sender);
      const isOwed = stop.hasTimedOut && (isOwn || !stop.isClosed);
      if (isOwed || (stop.isStopping && stop.hooks.has(sender))) stop.lost.add(1, [target]);
      else if (stop.stopped.has(serial) ? isOwn || stop.scope === 'all' : isOwn && this.kernel.use(Shutdown).hasBegun)
        stop.late.add(1, [target]);
    }
  }

  /** Handles a new message for an actor with `Flag.Ending` or `Flag.Awaited`. @returns whether it must not be queued */
  rejects(cell: Cell, kind: number, origin: Origin): boolean {
    if ((cell.flags & Flag.Ending) !== 0 && ((cell.flags & Flag.Stopped) !== 0 || cell.isDiscarded)) {
      if (isTell(cell, kind, origin)) this.onTooLate(cell.serial, cell.ref, origin);
      return (kind & ASK) === 0;
    }
    const { running, current, timers } = this.kernel;
    // Publishers and work that a handler has left running are not named as senders.
    const sender = senderOf(origin) ?? running ?? current.run()?.of.cell;
    for (const stop of this.of(cell)) {
      // A tree on several nodes cannot tell its own tells from those of others. Rejecting one would lose it in silence.
      const mayBeOwn = stop.nodes.size > 1 && (kind & ASK) === 0;
      if (stop.scope === 'tree' && !mayBeOwn && stop.isLater(sender) && !this.isFromInside(stop, sender)) return true;
      stop.active.add(cell);
      if (++stop.received % TIMELESS_MAX !== 0 || stop.scope === 'idle') continue;
      if (stop.countedAt === timers.now()) {
        stop.hasTimedOut = true;
        for (const each of stop.active) each.ensureCold().isLate = true;
      }
      stop.countedAt = timers.now();
    }
    return false;
  }

  /** Resolves when the other nodes of the actors' stops have read what this node has sent. */
  async flushFor(cells: readonly Cell[]): Promise<void> {
    const { kernel } = this;
    const stops = new Set(cells.flatMap((cell) => this.of(cell)));
    // A node that is known to hang is reported, and not waited for again.
    const nodes = new Set(stops.values().flatMap((stop) => stop.nodes)).difference(kernel.remoteChildren.silent);
    await kernel.use(LaneBarriers).flush(nodes, Math.min(FLUSH_MAX, kernel.endsBy - kernel.timers.now()));
  }

  /** Ends a stop on all of its nodes. */
  async end({ key, nodes }: Stop): Promise<Loss> {
    const { kernel } = this;
    const there = (node: number): Promise<Loss> =>
      new Promise((resolve) => {
        const once = whileNodeAnswers(kernel, node, undefined, () =>
          resolve({ ...NO_LOSS, node: kernel.nodeName(node) }),
        );
        (this.channel.call(node, { op: 'stop-end', key }) as Promise<Loss>).then(resolve, () => {}).finally(once);
      });
    if (nodes.size === 1) return this.forget(key);
    return sumOf([...(await Promise.all(this.othersUp(nodes).map(there))), this.forget(key)]);
  }

  /** Ends this node's part of a stop. */
  forget(key: string): Loss {
    const stop = this.byKey.get(key);
    if (stop === undefined) return NO_LOSS;
    this.byKey.delete(key);
    for (const cell of stop.cells) {
      const others = this.of(cell).filter((other) => other !== stop);
      if (others.length === 0) this.bySerial.delete(cell.serial);
      else this.bySerial.set(cell.serial, others);
      if (!others.some(({ scope }) => scope === 'idle')) cell.flags &= ~Flag.Awaited;
      // Otherwise the system's stop would take it for one of its own.
      if (others.length === 0 && (cell.flags & Flag.Stopped) !== 0) cell.flags &= ~Flag.Ending;
    }
    const { lost, late, node, nodes, spawnedOn } = stop;
    if (late.count > 0)
      this.kernel.host.log.warn(
        { actors: [...late.actors], count: late.count },
        'tells reached actors that had already had their turn to stop; spawn a receiver before its senders',
      );
    return { count: lost.count, actors: [...lost.actors], node, nodes: [...nodes, ...spawnedOn] };
  }

  onNodeDown(node: number): void {
    for (const stop of this.byKey.values()) {
      if (stop.key.startsWith(`${node}/`)) this.forget(stop.key);
      else if (stop.nodes.has(node)) {
        stop.received++;
        // Even an idle node loses what the others send to it from now on. A removal reports its own loss.
        if (!this.kernel.nodes.wasRemoved(node)) stop.node ??= this.kernel.nodeName(node);
      }
    }
  }

  /** A tell from another node may still arrive for the actor's id. */
  onActorStopped(cell: Cell): void {
    if (this.system !== undefined && cell.ref.id !== 0) this.bySerial.set(cell.serial, this.of(cell));
  }

  private of({ serial, flags, policy }: Cell): readonly Stop[] {
    const isInSystem = (flags & Flag.Ending) !== 0 && policy.shutdown !== 'kill';
    return this.bySerial.get(serial) ?? (isInSystem ? this.system?.alone : undefined) ?? NONE;
  }

  private ofId(id: number): readonly Stop[] {
    const cell = this.kernel.exported(id);
    return cell === undefined ? (this.bySerial.get(id) ?? NONE) : this.of(cell);
  }

  private othersUp(nodes: Iterable<number>): number[] {
    return [...nodes].filter((node) => node !== this.kernel.index && this.kernel.isUp(node));
  }

  /** Whether an actor of the stop has sent a message, or waits for it. All senders on its other nodes count. */
  private isFromInside(stop: Stop, origin: Origin): boolean {
    const { index, current } = this.kernel;
    // A new actor whose parent is on another node joins the tree only in the next round.
    if (origin instanceof Cell)
      return this.of(origin).includes(stop) || (stop.nodes.size > 1 && origin.serial > stop.lastSerial);
    if (typeof origin !== 'object') return origin !== undefined && stop.nodes.has(nodeOf(origin));
    const { local, chain, node } = origin as AskRequest & { readonly node: number };
    if (local === undefined)
      return stop.nodes.has(node) || chain.some(([at, id]) => at === index && this.ofId(id).includes(stop));
    return this.isFromInside(stop, local.caller ?? current.run()?.of.cell) || this.isFromInside(stop, local.parent);
  }
}

const nodeOf = (address: number): number => Math.floor(address / 2 ** 32);
const senderOf = (origin: Origin): Origin => (origin instanceof Held ? origin.origin : origin);
