/**
 * The control plane of a store. It runs on the main node and takes no part in reads and writes. It submits ring changes
 * to the Raft group, passes committed rings to members and clients, paces transfers, and stops members that have left.
 *
 * A store across processes has one controller in each process, which looks after that process's member only.
 */
import type { Cluster, RefOf, System } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { type ClientHost, clientHost, limitedCall, mustBePlaceable } from '@troupe/service-kit';
import { activeMembers, isLeaving, type NewMember, type Ring, type RingCommand } from '../index.ts';
import { type DhtDirectory, type MemberEvent, memberTopic, ringTopic } from './actors.ts';
import { ControlGroup, type Reconciled, VOTERS_MAX } from './control-group.ts';
import { dhtError, handleClosed } from './errors.ts';
import { MemberActors } from './member-actors.ts';
import { listMismatch, mustHaveReplicas, reportLostKeys } from './member-list.ts';
import type { LocalHealth } from './monitor.ts';
import type { StoreSettings } from './options.ts';
import { ProcessGroup } from './process-group.ts';
import { Rebalancer } from './rebalancer.ts';
import { ReconcileLoop } from './reconcile-loop.ts';
import type { StoreDirectory } from './store-directory.ts';

type DirectoryRef = RefOf<typeof DhtDirectory> & AsyncDisposable;

/** How long a process with a stored member waits for the Raft group before it starts without it, in milliseconds. */
const QUORUM_WAIT = 2_000;
const VOTER_POLL_DELAY = 100;

export class Controller {
  readonly rebalancer: Rebalancer;
  readonly #system: System;
  readonly #host: ClientHost;
  readonly #settings: StoreSettings;
  readonly #files: StoreDirectory | undefined;
  readonly #directory: DirectoryRef;
  readonly #control: ControlGroup | ProcessGroup;
  readonly #members: MemberActors;
  readonly #reconciler: ReconcileLoop;
  readonly #nodes: Map<string, string>;
  readonly #subscriptions: (() => void)[] = [];
  /** The members' proposals in flight, which they repeat. Each promise resolves when the proposal's files are written. */
  readonly #proposals = new Map<string, Promise<void>>();
  /** The members that are being stopped. */
  readonly #retiring = new Map<string, Promise<void>>();
  /** The members whose join marker is being written. */
  readonly #joining = new Set<string>();
  /** The members whose `join` an earlier process did not finish. */
  readonly #unfinishedJoins = new Set<string>();
  /** The members whose lost files have been logged, until the ring has settled. */
  readonly #refilling = new Set<string>();
  #ring: Ring;
  #ringChanged = Promise.withResolvers<void>();
  #isDescribed = false;
  #isSystemStopping = false;
  #isClosed = false;

  constructor(system: System, settings: StoreSettings, files: StoreDirectory | undefined, directory: DirectoryRef) {
    this.#system = system;
    this.#host = clientHost(system);
    this.#settings = settings;
    this.#files = files;
    this.#directory = directory;
    this.#ring = settings.firstRing;
    this.#nodes = new Map(settings.nodes);
    const { name, process } = settings;
    this.#control =
      process === undefined
        ? new ControlGroup(system, name, files)
        : new ProcessGroup(system, settings, process, files);
    this.#members = new MemberActors(system, settings, files, directory, () => this.#ring);
    this.#reconciler = new ReconcileLoop(this.#host, () => this.#reconcile());
    this.rebalancer = new Rebalancer(this.#host, this.#members.refs, settings);
  }

  get isOnDisk(): boolean {
    return this.#files !== undefined;
  }

  /** After a rejection, the caller must call `close`. */
  async start(): Promise<void> {
    const control = this.#control;
    const isReopened = this.#files?.isNew === false;
    this.#subscriptions.push(
      this.#host.onEnd(() => this.#stopWorking()),
      this.#host.beforeShutdown(async (phase) => (this.#isSystemStopping = phase === 'stopping')),
    );
    if (control instanceof ProcessGroup) await this.#startInCluster(control);
    else await this.#startOnThreads(control);
    await this.#files?.created();
    await this.#describe();
    if (control instanceof ProcessGroup) {
      this.#subscriptions.push((this.#system.cluster as Cluster).watch(() => this.#reconciler.request()));
      // The first reconciliation adds a new process's member to the ring. After a full stop it has no quorum.
      this.#reconciler.request();
      await (isReopened ? Promise.race([this.#reconciler.idle, this.#host.sleep(QUORUM_WAIT)]) : this.#reconciler.idle);
    } else if (isReopened) this.#reconciler.request();
  }

  async #startOnThreads(control: ControlGroup): Promise<void> {
    const files = this.#files?.isNew === false ? this.#files : undefined;
    for (const [id, node] of (await files?.joins.all()) ?? []) {
      this.#unfinishedJoins.add(id);
      if (!this.#nodes.has(id)) this.#nodes.set(id, node);
    }
    this.#ring = await (files === undefined
      ? control.start(this.#placed([...this.#nodes.keys()].slice(0, VOTERS_MAX)), this.#ring)
      : control.reopen(files, this.#settings, (ids) => this.#placed(ids)));
    const mismatch = files && listMismatch(this.#settings, this.#ring, files.founders, [...this.#unfinishedJoins]);
    if (mismatch !== undefined) this.#host.log.warn({ store: this.#settings.name }, mismatch);
    const ids: string[] = activeMembers(this.#ring).map(({ id }) => id);
    const ignored = [...this.#nodes.keys()].filter((id) => !ids.includes(id));
    if (mismatch === undefined && ignored.length > 0 && files?.founders === undefined) {
      this.#host.log.warn({ store: this.#settings.name, ignored }, 'the stored ring lacks these members: call join()');
    }
    await files?.finishLeaves(ids);
    await this.#members.records.check(ids);
    await this.#startMembers(this.#placed(ids), files !== undefined);
  }

  async #startInCluster(control: ProcessGroup): Promise<void> {
    await this.#members.records.check([...this.#nodes.keys()]);
    const committed = await control.start(() => this.#isDescribed && this.#reconciler.request());
    this.#ring = committed ?? this.#ring;
    await this.#startMembers(this.#nodes, control.hasRun);
    for (const id of this.#members.ids) {
      const stored = await this.#members.ringOf(id);
      // At the first epoch, the stored ring replaces the one that was built from the options.
      if (stored.epoch === this.#ring.epoch) this.#ring = stored;
      else this.#adopt(stored);
      this.#members.detector.report(id);
    }
    const files = this.#files;
    if (files?.isNew !== false || listMismatch(this.#settings, this.#ring, files.founders) === undefined) return;
    // The ring may have changed while this process was down.
    this.#adopt(await control.ring({ timeout: QUORUM_WAIT }).catch(() => this.#ring));
    const mismatch = listMismatch(this.#settings, this.#ring, files.founders);
    if (mismatch !== undefined) this.#host.log.warn({ store: this.#settings.name }, mismatch);
  }

  /** @param restarted whether the members have run before */
  async #startMembers(nodes: ReadonlyMap<string, string>, restarted: boolean): Promise<void> {
    const files = this.#files;
    const missing: string[] = [];
    if (!restarted) await files?.restoreMembers(nodes.keys(), this.#settings.firstRing);
    if (restarted) for (const id of nodes.keys()) if ((await files?.hasMember(id)) === false) missing.push(id);
    if (files?.isNew === false) mustHaveReplicas(this.#settings, this.#ring, missing, files.path);
    for (const id of missing) this.#reportLostFiles(id);
    this.rebalancer.begin(this.#ring.epoch);
    this.#subscriptions.push(
      this.#system.subscribe(memberTopic(this.#settings.name), (event) => this.#onMemberEvent(event)),
      this.#host.onNodeUp(() => {
        this.#reconciler.request();
        if (this.isOnDisk) for (const id of this.#members.ids) this.#members.catchUp.begin(id);
      }),
    );
    await this.#members.startAll(nodes, this.#ring, restarted);
  }

  /** Starts a member and commits its addition. */
  async join({ node, ...member }: NewMember & { readonly node: string }): Promise<void> {
    const { id } = member;
    if (this.#settings.process !== undefined)
      throw dhtError('TROUPE_DHT_INVALID', `Cannot join '${id}' from here: a process joins by calling dht.start.`, {
        id,
      });
    mustBePlaceable(clientHost(this.#system), id, node);
    await this.#retiring.get(id);
    this.#mustBeOpen();
    const isRepeated = this.#unfinishedJoins.delete(id);
    if (this.#members.ids.includes(id) && isRepeated) return;
    if (this.#members.ids.includes(id) || this.#joining.has(id)) {
      const message = `The store '${this.#settings.name}' already has a member '${id}'. Choose another id.`;
      throw dhtError('TROUPE_DHT_DUPLICATE_MEMBER', message, { id });
    }
    this.#joining.add(id);
    try {
      await this.#files?.beginJoin(id, node);
    } finally {
      this.#joining.delete(id);
    }
    this.#mustBeOpen();
    this.#nodes.set(id, node);
    try {
      await this.#members.add(id, node, this.#ring);
      await this.submit({ kind: 'join', store: this.#settings.name, member });
    } catch (error) {
      // The member must keep running if the ring may list it.
      if (!isTroupeError(error, 'TROUPE_DHT_OUTCOME_UNKNOWN') && !this.#isClosed) await this.#retire(id, 0, true);
      throw error;
    }
  }

  /** Forgets that a member was joining. Its files then count as those of a former member if it is removed. */
  async joined(id: string): Promise<void> {
    if (!this.#members.ids.includes(id)) return;
    this.#unfinishedJoins.delete(id);
    await this.#files?.joins.delete(id);
  }

  async leave(id: string): Promise<void> {
    await this.joined(id);
    await this.submit({ kind: 'leave', id });
  }

  /** Commits the removal of a member. It also stops a member whose join was never committed. */
  async remove(id: string): Promise<void> {
    await this.joined(id);
    await this.#proposals.get(id);
    await this.#files?.leaves.delete(id);
    await this.submit({ kind: 'remove', id }).catch(async (error: unknown) => {
      if (!isTroupeError(error, 'TROUPE_DHT_NOT_MEMBER') || !this.#members.ids.includes(id)) throw error;
      await this.#retire(id, 0, false);
    });
  }

  /** Resolves when a member that has left the ring no longer votes, so that its process can be stopped. */
  async departed(id: string): Promise<void> {
    const isMember = (): boolean => activeMembers(this.#ring).some((member) => member.id === id);
    while (!isMember() && (await this.#voters?.has(id).catch(() => true))) {
      this.#mustBeOpen();
      await this.#host.sleep(VOTER_POLL_DELAY);
    }
  }

  /** @param timeout how long to wait for disks, and for members that are catching up */
  async health(timeout: number): Promise<LocalHealth> {
    const { catchUp, ids, records } = this.#members;
    const [stalled] = await Promise.all([
      this.#members.stalled(this.#ring, timeout),
      limitedCall(this.#host, 'catching up', { timeout }, () => catchUp.finished).catch(() => {}),
    ]);
    const catchingUp = ids.filter((id) => catchUp.has(id) || this.#voters?.isJoining);
    return { catchingUp, stalled, rejected: records.rejected, missingVoters: this.#voters?.vacancies ?? 0 };
  }

  get #voters(): ProcessGroup['voters'] {
    return this.#control instanceof ProcessGroup ? this.#control.voters : undefined;
  }

  async submit(command: RingCommand): Promise<void> {
    this.#mustBeOpen();
    try {
      this.#adopt(await this.#control.submit(command));
    } catch (error) {
      // The group may have lost its majority, or may have committed a ring that no one has seen.
      if (isTroupeError(error, 'TROUPE_DHT_UNAVAILABLE') || isTroupeError(error, 'TROUPE_DHT_OUTCOME_UNKNOWN')) {
        this.#reconciler.request();
      }
      throw error;
    }
  }

  /** Resolves when no transition is in progress, departed members have stopped, and the voters have been updated. */
  async settled(): Promise<void> {
    while (this.#ring.next !== null && !this.#isClosed) await this.#ringChanged.promise;
    await Promise.all([...this.#retiring.values(), this.#reconciler.idle]);
    this.#mustBeOpen();
  }

  async close(): Promise<void> {
    this.#stopWorking();
    this.#system.publish(ringTopic(this.#settings.name), null);
    await this.#directory[Symbol.asyncDispose]();
    await Promise.all([
      this.#members.close(),
      this.#control.close(),
      ...this.#retiring.values(),
      ...this.#proposals.values(),
    ]);
    await this.#reconciler.idle;
    // A reconciliation may have rebuilt the group in the meantime.
    await this.#control.close();
  }

  #stopWorking(): void {
    this.#isClosed = true;
    for (const unsubscribe of this.#subscriptions.splice(0)) unsubscribe();
    this.#reconciler.stop();
    this.rebalancer.stop();
    this.#ringChanged.resolve();
  }

  #onMemberEvent({ node, indication }: MemberEvent): void {
    if (indication.kind === 'ring') {
      if (indication.ring.epoch < this.#ring.epoch) this.#members.tell(node, { kind: 'ring', ring: this.#ring });
      // Members pass on the rings that the controllers of other processes have committed.
      else this.#adopt(indication.ring);
      this.#members.detector.report(node);
      this.rebalancer.report(node, indication.transfer);
    } else if (!this.#proposals.has(node)) {
      const prepared = this.#prepareFiles(node, indication.command).catch((err: unknown) =>
        this.#warn(err, `cannot update the files of member '${node}'`),
      );
      this.#proposals.set(node, prepared);
      void prepared
        .then(() => this.submit(indication.command))
        .catch(() => {})
        .then(() => {
          this.#proposals.delete(node);
          if (!this.#isClosed) this.#members.tell(node, { kind: 'ring', ring: this.#ring });
        });
    }
  }

  /** Writes the files that must exist when a member's proposal commits. */
  async #prepareFiles(id: NodeId, { kind }: RingCommand): Promise<void> {
    if (this.#files === undefined) return;
    if (kind === 'rejoin') {
      this.#reportLostFiles(id);
      return await this.#members.records.recreated(id);
    }
    // A process that has left joins again when it starts, and its member then discards its keys.
    if (this.#settings.process !== undefined || this.#retiring.has(id) || !isLeaving(this.#ring, id)) return;
    const { leaves } = this.#files;
    if (!(await leaves.has(id))) await leaves.add(id, this.#nodes.get(id) ?? id);
  }

  #adopt(ring: Ring): void {
    const former = this.#ring;
    if (ring.epoch <= former.epoch || this.#isClosed) return;
    this.#ring = ring;
    reportLostKeys(this.#host.log, former, ring);
    // The progress of a finished transition stays readable.
    if (ring.next !== null) this.rebalancer.begin(ring.epoch);
    else {
      this.rebalancer.finish();
      this.#refilling.clear();
    }
    if (this.#isDescribed) this.#describe().catch(() => {});
    this.#system.publish(ringTopic(this.#settings.name), ring);
    for (const id of this.#members.ids) this.#members.tell(id, { kind: 'ring', ring });
    const active = new Set(activeMembers(ring).map(({ id }) => id));
    for (const { id } of activeMembers(former)) {
      // In a cluster, a member that was removed while it was cut off keeps running, and joins again.
      const stays = this.#settings.process !== undefined && !(this.#nodes.has(id) && isLeaving(former, id));
      // The pause lets the member finish the operations that it coordinates.
      if (!active.has(id) && !stays) void this.#retire(id, 2 * this.#settings.core.retryTicks, ring.next === null);
    }
    this.#reconciler.request();
    this.#ringChanged.resolve();
    this.#ringChanged = Promise.withResolvers();
  }

  /** @param deletesFiles whether the member holds nothing that the others lack */
  #retire(id: string, delay: number, deletesFiles: boolean): Promise<void> {
    const retire = async (): Promise<void> => {
      await this.#host.sleep(delay);
      await this.#members.stop(id);
      if (deletesFiles) await this.#files?.deleteMember(id);
    };
    const retiring = retire()
      .catch((err: unknown) => this.#warn(err, `cannot stop or clean up member '${id}'`))
      .then(() => void this.#retiring.delete(id));
    this.#retiring.set(id, retiring);
    return retiring;
  }

  /** @returns whether the store's Raft group is healthy */
  async #reconcile(): Promise<boolean> {
    const outcome = await this.#reconcileOnce().catch((err: unknown) =>
      this.#warn(err, "cannot update the store's Raft group: retrying"),
    );
    if (outcome !== undefined) this.#adopt(outcome.ring);
    return outcome?.isHealthy === true;
  }

  #reconcileOnce(): Promise<Reconciled> {
    const control = this.#control;
    if (control instanceof ProcessGroup)
      return control.reconcile(
        () => this.#members.ids.some((id) => !this.#retiring.has(id)),
        (id) => this.#members.hasData(id),
        (ring) => this.#adopt(ring),
      );
    return control.reconcile(
      () => this.#ring,
      (id) => this.#nodes.get(id) ?? id,
    );
  }

  /** Lets clients attach. The store must be complete on disk first. */
  async #describe(): Promise<void> {
    this.#isDescribed = true;
    const { core, waitTimeout } = this.#settings;
    const { level, r, w, wMin = 1, sloppy, partitionStrategy, timeoutTicks: timeout } = core;
    const quorums = { level, r, w, wMin, sloppy };
    const description = { ring: this.#ring, level, w, quorums, partitionStrategy, timeout, waitTimeout };
    await this.#directory.ask.set({ ...description, isOnThreads: this.#settings.process === undefined });
  }

  /** A member that the options do not list runs on the node of the same name. */
  #placed(ids: readonly string[]): ReadonlyMap<string, string> {
    const placed = new Map(ids.map((id) => [id, this.#nodes.get(id) ?? id]));
    for (const [id, node] of placed) mustBePlaceable(clientHost(this.#system), id, node);
    return placed;
  }

  #reportLostFiles(member: string): void {
    if (this.#refilling.has(member)) return;
    this.#refilling.add(member);
    const message = 'the files of a member are missing: refilling it from the other replicas';
    this.#host.log.warn({ store: this.#settings.name, member }, message);
  }

  #mustBeOpen(): void {
    if (this.#isClosed) throw handleClosed(this.#settings.name);
  }

  #warn(err: unknown, message: string): undefined {
    if (!this.#isClosed && !this.#isSystemStopping) this.#host.log.warn({ store: this.#settings.name, err }, message);
  }
}
