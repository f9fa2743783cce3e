/**
 * The receptionist: a registry of actors by definition or by string key. The main node keeps it and notifies watchers
 * of changes.
 */

import { type Cell, Flag } from '../cell/cell.ts';
import { SetsByKey } from '../collections/sets-by-key.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { OfferPort } from '../kernel/ports.ts';
import type { Channel } from '../nodes/control.ts';
import { NodeQuota } from '../nodes/node-quota.ts';
import { MAIN_NODE } from '../nodes/wire.ts';
import { notify } from '../observers/subscription.ts';
import type { ActorRef } from '../send/ref.ts';
import { type OfferMessage, type Offers, offerMessages } from './offer-messages.ts';

/** Limits notifications to about this many refs per millisecond for each key. */
const REFS_PER_MILLISECOND = 32;

type Watcher = (refs: readonly ActorRef[]) => void;

interface Watch {
  known: Offers | undefined;
  /** The watchers, each with an optional callback for when the system stops. */
  readonly tell: Map<Watcher, (() => void) | undefined>;
}

/** The actors that other processes have registered. A cluster implements it on the main node. */
export interface RemoteOffers {
  /** Returns the known actors for a watched key. Call `Receptionist.changed` when they change. */
  list(key: string): readonly ActorRef[];
  /** Asks the other processes for their actors. */
  find(key: string): Promise<readonly ActorRef[]>;
  /** Reports whether any node of this process watches a key. */
  setWatched(key: string, isWatched: boolean): void;
  /** Called shortly after the actors for a key may have changed. */
  onChange(key: string): void;
}

type ReceptionistKernel = Pick<Kernel, 'control' | 'host' | 'index' | 'isUp' | 'name' | 'nodeName' | 'refs' | 'timers'>;

/** The registry of actors by definition or key. For use by hosts and extensions. */
export class Receptionist implements OfferPort, KernelListener {
  /** Set on the main node of a process in a cluster. */
  remote: RemoteOffers | undefined = undefined;
  /** @internal The number of watches that this node's actors have started. */
  watchesStarted = 0;
  private readonly kernel: ReceptionistKernel;
  private readonly channel: Channel<OfferMessage>;
  /** The keys that each local actor is registered for. */
  private readonly offered = new SetsByKey<Cell, string>();
  /** On the main node: the actors for each key, in registration order. */
  private readonly offers = new SetsByKey<string, ActorRef>();
  /** On the main node: the nodes that watch each key. */
  private readonly watchingNodes = new SetsByKey<string, number>();
  /** On every node: the keys that it watches, with the latest list for each. */
  private readonly watches = new Map<string, Watch>();
  private readonly offerQuota: NodeQuota;
  private readonly watchQuota: NodeQuota;
  private version = 0;
  /** On the main node: the keys with a notification pending. */
  private readonly changes = new Set<string>();

  constructor(kernel: ReceptionistKernel) {
    this.kernel = kernel;
    this.channel = kernel.control.register(offerMessages(this));
    this.offerQuota = new NodeQuota(kernel, 'offers');
    this.watchQuota = new NodeQuota(kernel, 'watches of offers');
  }

  /** Registers an actor for a key until it stops. */
  offer(cell: Cell, key: string): void {
    if ((cell.flags & Flag.Stopped) !== 0) return;
    this.kernel.refs.exportId(cell);
    if (this.offered.of(cell).size === 0) (cell.ensureCold().ends ??= new Set()).add(() => this.withdrawAll(cell));
    this.offered.add(cell, key);
    if (this.kernel.index === MAIN_NODE) this.offerHere(key, cell.ref);
    else this.channel.send(MAIN_NODE, { op: 'offer', key, ref: cell.ref });
  }

  /** Returns the keys that an actor is registered for. */
  offersOf(cell: Cell): string[] {
    return [...this.offered.of(cell)];
  }

  /** @internal Ends one registration of an actor, if it exists. */
  withdraw(cell: Cell, key: string): void {
    if (!this.offered.delete(cell, key)) return;
    const { ref } = cell;
    if (this.kernel.index === MAIN_NODE) this.withdrawHere(key, ref);
    else if (this.kernel.isUp(MAIN_NODE)) this.channel.send(MAIN_NODE, { op: 'withdraw', key, ref });
  }

  private withdrawAll(cell: Cell): void {
    for (const key of this.offersOf(cell)) this.withdraw(cell, key);
  }

  offerHere(key: string, ref: ActorRef): void {
    if (!this.offers.has(key, ref)) {
      this.offerQuota.take(ref.nodeIndex);
      this.offers.add(key, ref);
    }
    this.changed(key);
  }

  withdrawHere(key: string, ref: ActorRef): void {
    if (!this.offers.delete(key, ref)) return;
    this.offerQuota.give(ref.nodeIndex);
    this.changed(key);
  }

  async find(key: string): Promise<readonly ActorRef[]> {
    if (this.kernel.index === MAIN_NODE) return this.findHere(key);
    return (await this.channel.call(MAIN_NODE, { op: 'find-offers', key })) as readonly ActorRef[];
  }

  findHere(key: string): readonly ActorRef[] | Promise<readonly ActorRef[]> {
    return this.remote?.find(key).then((others) => [...this.listOwn(key), ...others]) ?? this.listOwn(key);
  }

  /**
   * Calls `tell` with the current list as soon as it is known, and shortly after each change.
   *
   * @returns a function that cancels the watch
   */
  watch(key: string, tell: Watcher, onSystemEnd?: () => void): () => void {
    const watch = this.watches.get(key) ?? this.open(key);
    // Wrap the function, so that the same one can be registered twice.
    // Its errors must not reach the actor that registered or stopped.
    const watcher: Watcher = (refs) => notify(this.kernel.host.log, 'a watcher of offers threw', tell, refs, { key });
    watch.tell.set(watcher, onSystemEnd);
    if (watch.known !== undefined) watcher(watch.known.refs);
    return () => {
      if (watch.tell.delete(watcher) && watch.tell.size === 0) this.closeWatch(key, watch);
    };
  }

  /** @internal On the main node: the number of watches by other nodes. */
  get watchedFromElsewhere(): number {
    return this.watchingNodes.keys().reduce((sum, key) => sum + this.watchingNodes.of(key).size, 0);
  }

  watchFrom(node: number, key: string): Offers {
    if (!this.watchingNodes.has(key, node)) this.watchQuota.take(node);
    this.watchingNodes.add(key, node);
    this.reportWatched(key);
    return { version: this.version, refs: this.list(key) };
  }

  unwatchFrom(node: number, key: string): void {
    if (!this.watchingNodes.delete(key, node)) return;
    this.watchQuota.give(node);
    this.reportWatched(key);
  }

  /**
   * Applies a list unless a newer one is known. The initial reply is a promise, so a later change notification can
   * overtake it.
   */
  learn(key: string, offers: Offers): void {
    const watch = this.watches.get(key);
    if (watch === undefined || (watch.known !== undefined && watch.known.version >= offers.version)) return;
    watch.known = offers;
    for (const tell of [...watch.tell.keys()]) if (watch.tell.has(tell)) tell(offers.refs);
  }

  onNodeDown(node: number): void {
    for (const key of this.watchingNodes.keys()) this.unwatchFrom(node, key);
    for (const key of this.offers.keys())
      for (const ref of this.offers.of(key)) if (ref.nodeIndex === node) this.withdrawHere(key, ref);
  }

  /** Ends all watches when the system stops. */
  close(): void {
    for (const { tell } of this.watches.values()) for (const ended of tell.values()) ended?.();
    this.watches.clear();
  }

  private open(key: string): Watch {
    const watch: Watch = { known: undefined, tell: new Map() };
    this.watches.set(key, watch);
    this.reportWatched(key);
    if (this.kernel.index === MAIN_NODE) watch.known = { version: this.version, refs: this.list(key) };
    else {
      this.channel.call(MAIN_NODE, { op: 'watch-offers', key }).then(
        (offers) => this.learn(key, offers as Offers),
        (error) => this.kernel.host.log.warn({ key, err: error }, 'could not watch offers'),
      );
    }
    return watch;
  }

  /** Called when the last local watcher of a key is removed. */
  private closeWatch(key: string, watch: Watch): void {
    if (this.watches.get(key) !== watch) return;
    this.watches.delete(key);
    this.reportWatched(key);
    if (this.kernel.index !== MAIN_NODE && this.kernel.isUp(MAIN_NODE))
      this.channel.send(MAIN_NODE, { op: 'unwatch-offers', key });
  }

  private reportWatched(key: string): void {
    this.remote?.setWatched(key, this.watches.has(key) || this.watchingNodes.of(key).size > 0);
  }

  /** @internal On the main node: yields each key with its actors, in registration order. */
  *registrations(): Iterable<readonly [key: string, refs: ReadonlySet<ActorRef>]> {
    for (const key of this.offers.keys()) yield [key, this.offers.of(key)];
  }

  /** Returns the actors of this process that are registered for a key. */
  listOwn(key: string): readonly ActorRef[] {
    return [...this.offers.of(key)];
  }

  private list(key: string): readonly ActorRef[] {
    return [...this.offers.of(key), ...(this.remote?.list(key) ?? [])];
  }

  /**
   * Schedules a notification. Watchers receive the whole list, so changes are batched, with a longer delay for a longer
   * list. Otherwise thousands of actors stopping in sequence would flood all nodes with lists.
   */
  changed(key: string): void {
    this.version++;
    if (this.changes.has(key)) return;
    this.changes.add(key);
    const { host, timers } = this.kernel;
    const delay = Math.trunc(this.offers.of(key).size / REFS_PER_MILLISECOND);
    if (delay === 0) host.turns.soon(() => this.tellOf(key));
    else timers.after(delay, () => this.tellOf(key));
  }

  private tellOf(key: string): void {
    this.changes.delete(key);
    this.remote?.onChange(key);
    const nodes = [...this.watchingNodes.of(key)].filter((node) => this.kernel.isUp(node));
    if (nodes.length === 0 && !this.watches.has(key)) return;
    const offers = { version: this.version, refs: this.list(key) };
    this.learn(key, offers);
    for (const node of nodes) this.channel.send(node, { op: 'offers', key, offers });
  }
}
