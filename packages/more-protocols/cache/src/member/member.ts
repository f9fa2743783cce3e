/** The state of one incarnation of a member: its view, its copies of partitions, and its primary while it serves. */
import type { Context } from '@troupe/actors';
import { assert, isTroupeError } from '@troupe/protocol';
import { type ClientHost, clientHost } from '@troupe/service-kit';
import { Directory } from '../directory.ts';
import {
  type CacheStats,
  emptyStats,
  type MemberStatus,
  PROTOCOL_VERSION,
  type Replication,
  type Reply,
  type Request,
  type Welcome,
} from '../messages.ts';
import { isQuorum } from '../quorum.ts';
import { relaySender } from '../relay.ts';
import { type CacheSettings, invalidationTopic } from '../settings.ts';
import { addName, isReplicated, type Names, partitionOf, type Report, type View } from '../view.ts';
import { MemoryPressure } from './memory.ts';
import { entryName, Partition } from './partition.ts';
import { Primary } from './primary.ts';
import { byRank, changeViewIfNeeded } from './view-change.ts';

export class Member {
  readonly id: string;
  readonly incarnation: string;
  readonly startedAt: number;
  readonly settings: CacheSettings;
  readonly host: ClientHost;
  readonly directory: Directory;
  readonly memory: MemoryPressure;
  readonly counts: CacheStats = emptyStats();
  /** For each primary, the records of its latest round. Other replicas may not have received that round. */
  readonly unsettled = new Map<string, { readonly round: number; readonly names: Names }>();
  /** Fails the actor from outside a handler. Its supervisor restarts it without any copies. */
  readonly fail: (error: unknown) => void;
  view: View | undefined;
  readonly #send: (keys: readonly string[]) => void;
  /** Deleting a lost entry sends no invalidation, and on threads a copy may never expire. Each view therefore drops all copies. */
  readonly #clearNearCaches: () => void;
  readonly #partitions = new Map<number, Partition>();
  readonly #uses = { count: 0 };
  /** The member accepts nothing from a view with a lower number. */
  #promised = 0;
  #filled: number[] = [];
  #primary: Primary | undefined;
  #clients = 0;
  #check: 'idle' | 'running' | 'repeat' = 'idle';

  constructor(id: string, settings: CacheSettings, ctx: Context) {
    const host = clientHost(ctx);
    const { name, near, isClustered } = settings;
    this.id = id;
    this.incarnation = `${id}/${host.wall()}/${host.randomId()}`;
    this.startedAt = host.now();
    this.settings = settings;
    this.host = host;
    this.fail = (error) => {
      if (!host.isEnded) ctx.cell.kernel.lifecycle.failed(ctx.cell, error, 'replication');
    };
    // On threads, the first view waits for a client or a sweep, so that it has all members.
    this.directory = new Directory(host, settings, () => (isClustered || this.view) && this.#checkIfUnstable());
    const size = (): number => this.#partitions.values().reduce((sum, { bytes }) => sum + bytes, 0);
    this.memory = new MemoryPressure(host, this.directory, size);
    const publish = (keys: readonly string[] | null): void =>
      host.publishOrSummarize(invalidationTopic(name), keys, null);
    this.#send = near && isClustered ? relaySender(host, name) : publish;
    this.#clearNearCaches = near && !isClustered ? () => publish(null) : () => {};
  }

  /** Counts the voters whose thread is not down. */
  runningVoters(): number {
    return this.settings.voters.filter(({ node }) => node === undefined || isUp(this.host, node)).length;
  }

  isQuorum(ids: readonly string[]): boolean {
    return isQuorum(this.settings, ids, this.runningVoters());
  }

  /** @param hasFailed whether a request of the client has failed, which suggests that a member is unresponsive */
  welcome(hasFailed: boolean): Welcome {
    if (hasFailed) this.checkView();
    return {
      settings: this.settings,
      client: `${this.incarnation}/${++this.#clients}`,
      view: this.#servingView,
      memoryProblem: this.memory.guard.problem(),
    };
  }

  submit(request: Request, reply: (reply: Reply) => void): void {
    if (this.#primary === undefined) reply('rejected');
    else this.#primary.submit(request, reply);
  }

  recordNearHits(keys: readonly string[]): void {
    this.counts.hits += keys.length;
    this.counts.nearHits += keys.length;
    for (const key of keys) {
      const partition = this.#partitions.get(partitionOf(key));
      const entry = partition?.records.get(entryName(key));
      if (entry !== undefined) partition?.markUsed(entry);
    }
  }

  stats(): CacheStats {
    const stats = { ...this.counts };
    for (const { entries, bytes } of this.#ownPartitions()) {
      stats.entries += entries;
      stats.bytes += bytes;
    }
    return stats;
  }

  /** Sends changed keys to the near caches. */
  invalidate(keys: readonly string[]): void {
    if (keys.length > 0 && !this.host.isEnded) this.#send(keys);
  }

  sweep(): void {
    assert((this.#servingView?.number ?? this.#promised) === this.#promised, 'to serve only in the promised view');
    this.#primary?.sweep();
    if (this.isQuorum([...this.directory.refs.keys()])) this.#checkIfUnstable();
  }

  /** Probes all members, and changes the view if that is needed and this member is the coordinator. */
  checkView(): void {
    if (this.host.isEnded) return;
    const wasIdle = this.#check === 'idle';
    this.#check = wasIdle ? 'running' : 'repeat';
    if (!wasIdle) return;
    changeViewIfNeeded(this)
      .catch((err: unknown) => {
        if (isTroupeError(err, 'TROUPE_INVARIANT')) this.fail(err);
        else this.host.log.debug({ err }, 'a view change of a cache failed');
      })
      .finally(() => {
        const repeats = this.#check === 'repeat';
        this.#check = 'idle';
        if (repeats) this.checkView();
      });
  }

  /** The sender suspects a problem. A member that outranks it may be the coordinator, and checks too. */
  probe(from: string): MemberStatus {
    if (byRank(this.settings)(this.id, from) < 0) this.checkView();
    return this.status();
  }

  status(): MemberStatus {
    return {
      id: this.id,
      incarnation: this.incarnation,
      signature: JSON.stringify([PROTOCOL_VERSION, this.settings.voters]),
      promised: this.#promised,
      serving: this.#servingView?.id,
      isCopying: this.#primary?.isCopying ?? false,
      peers: [...this.directory.refs.keys()],
    };
  }

  /** Stops serving and replicating in the current view. Returns undefined if the request is outdated. */
  prepare({ number, incarnation }: { readonly number: number; readonly incarnation: string }): Report | undefined {
    if (number <= this.#promised || incarnation !== this.incarnation) return undefined;
    this.#promised = number;
    this.#primary?.stop();
    const unsettled: Names = new Map(this.unsettled.values().flatMap(({ names }) => names));
    return { id: this.id, incarnation, view: this.view, filled: this.#filled, unsettled };
  }

  install({ view, unsettled }: { readonly view: View; readonly unsettled: Names }): boolean {
    if (view.number !== this.#promised || view.members.get(this.id) !== this.incarnation) return false;
    this.unsettled.clear();
    for (const [index, { origin, holders, learners }] of view.placements.entries()) {
      const primary = holders[0] as string;
      const isHolder = holders.includes(this.id);
      if (!isHolder && !learners.includes(this.id)) {
        this.#partitions.delete(index);
        continue;
      }
      if (!isHolder || origin === view.number) this.#partitions.set(index, new Partition(index, this.#uses));
      // Only the primary learns of every revocation.
      if (primary !== this.id) this.#partitions.get(index)?.leases.revokeAll(() => true);
      for (const name of unsettled.get(index) ?? []) addName(this.#unsettledOf(primary, 0), index, name);
    }
    this.view = view;
    this.#filled = [];
    this.#primary = undefined;
    return true;
  }

  /** Starts serving, after all members have installed the view. */
  activate(id: string): void {
    const view = this.#currentView(id);
    if (view === undefined) return;
    this.#primary ??= new Primary(this, view, this.#ownPartitions(), this.#unsettledOf(this.id, 0));
    this.#clearNearCaches();
  }

  /** Returns this member's time, or undefined if it has left the view. */
  replicate({ view, from, round, changes, filled }: Replication): number | undefined {
    if (this.#currentView(view) === undefined) return undefined;
    const unsettled = this.#unsettledOf(from, round);
    for (const [index, name, value, expiresAt] of changes) {
      this.#partitions.get(index)?.put(name, value, expiresAt);
      addName(unsettled, index, name);
    }
    this.#filled.push(...filled);
    const now = this.host.now();
    if (changes.length > 0) this.memory.check(now);
    return now;
  }

  get #servingView(): View | undefined {
    return this.#primary?.isStopped === false ? this.view : undefined;
  }

  #currentView(id: string): View | undefined {
    return this.view?.id === id && this.view.number === this.#promised ? this.view : undefined;
  }

  #ownPartitions(): Partition[] {
    return [...this.#partitions.values()].filter(({ index }) => this.view?.placements[index]?.holders[0] === this.id);
  }

  /** A later round shows that all replicas have the earlier ones. */
  #unsettledOf(primary: string, round: number): Names {
    const known = this.unsettled.get(primary);
    if (known !== undefined && known.round >= round) return known.names;
    const names: Names = new Map();
    this.unsettled.set(primary, { round, names });
    return names;
  }

  /** A stable cache sends no messages. */
  #checkIfUnstable(): void {
    const view = this.#servingView;
    const { refs } = this.directory;
    const isStable =
      view?.members.size === refs.size && refs.keys().every((id) => view.members.has(id)) && isReplicated(view);
    if (!isStable) this.checkView();
  }
}

function isUp(host: ClientHost, node: string): boolean {
  try {
    return host.isUp(node);
  } catch {
    // The node has been removed.
    return false;
  }
}
