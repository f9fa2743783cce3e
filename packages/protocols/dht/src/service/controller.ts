/**
 * The control plane of a store. It runs on the main node and takes no part in reads and writes. It submits ring changes
 * to the Raft group, passes committed rings to members and clients, paces transfers, and stops members that have left.
 *
 * It owns the ring. Its `Deployment` has everything that differs between threads and processes.
 */
import type { RefOf, System } from '@troupe/actors';
import { assert, isTroupeError, type NodeId } from '@troupe/protocol';
import { type ClientHost, clientHost, limitedCall } from '@troupe/service-kit';
import { activeIds } from '../core/ring/ring.ts';
import { isLeaving, type NewMember, type Ring, type RingCommand } from '../index.ts';
import { type DhtDirectory, type MemberEvent, memberTopic, ringTopic } from './actors.ts';
import type { Deployment } from './deployment.ts';
import { dhtError, handleClosed } from './errors.ts';
import { MemberActors } from './member-actors.ts';
import { mustHaveReplicas, reportLostKeys } from './member-list.ts';
import { MemberPhases } from './member-phases.ts';
import type { LocalHealth } from './monitor.ts';
import type { StoreSettings } from './options.ts';
import { ProcessDeployment } from './process-deployment.ts';
import { Rebalancer } from './rebalancer.ts';
import { ReconcileLoop } from './reconcile-loop.ts';
import type { StoreDirectory } from './store-directory.ts';
import { ThreadDeployment } from './thread-deployment.ts';

type DirectoryRef = RefOf<typeof DhtDirectory> & AsyncDisposable;

/** What the parts of the control plane read from their controller. */
export type StoreContext = Pick<Controller, 'system' | 'host' | 'settings' | 'files' | 'ring'>;

const VOTER_POLL_DELAY = 100;

export class Controller {
  readonly rebalancer: Rebalancer;
  readonly system: System;
  readonly host: ClientHost;
  readonly settings: StoreSettings;
  readonly files: StoreDirectory | undefined;
  readonly members: MemberActors;
  readonly phases: MemberPhases = new MemberPhases();
  readonly reconciler: ReconcileLoop;
  /** The node of each local member. */
  readonly nodes: Map<string, string>;
  readonly #directory: DirectoryRef;
  readonly #deployment: Deployment;
  readonly #subscriptions: (() => void)[] = [];
  /** The members' proposals in flight, which they repeat. Each promise resolves when the proposal's files are written. */
  readonly #proposals = new Map<string, Promise<void>>();
  /** The members whose lost files have been logged, until the ring has settled. */
  readonly #loggedLosses = new Set<string>();
  #ring: Ring;
  #ringChanged = Promise.withResolvers<void>();
  /** Clients can attach while the controller is serving. */
  #phase: 'starting' | 'serving' | 'closed' = 'starting';
  #isSystemStopping = false;

  constructor(system: System, settings: StoreSettings, files: StoreDirectory | undefined, directory: DirectoryRef) {
    this.system = system;
    this.host = clientHost(system);
    this.settings = settings;
    this.files = files;
    this.#directory = directory;
    this.#ring = settings.firstRing;
    this.nodes = new Map(settings.nodes);
    const { process } = settings;
    this.#deployment = process === undefined ? new ThreadDeployment(this) : new ProcessDeployment(this, process);
    this.members = new MemberActors(this, directory);
    this.reconciler = new ReconcileLoop(this.host, () => this.#reconcile());
    this.rebalancer = new Rebalancer(this.host, this.members.refs, settings);
  }

  get ring(): Ring {
    return this.#ring;
  }

  get isServing(): boolean {
    return this.#phase === 'serving';
  }

  get #isClosed(): boolean {
    return this.#phase === 'closed';
  }

  get isOnDisk(): boolean {
    return this.files !== undefined;
  }

  /** After a rejection, the caller must call `close`. */
  async start(): Promise<void> {
    const isReopened = this.files?.isNew === false;
    this.#subscriptions.push(
      this.host.onEnd(() => this.#stopWorking()),
      this.host.beforeShutdown(async (phase) => (this.#isSystemStopping = phase === 'stopping')),
    );
    await this.#deployment.start();
    // The store must be complete on disk before clients attach.
    await this.files?.created();
    if (!this.#isClosed) this.#phase = 'serving';
    await this.#describe();
    await this.#deployment.beginReconciling(isReopened);
  }

  /** Replaces the ring during the start, without announcing it. */
  startFrom(ring: Ring): void {
    assert(!this.isServing, 'every ring to be announced once clients can attach', { epoch: ring.epoch });
    this.#ring = ring;
  }

  onClose(unsubscribe: () => void): void {
    this.#subscriptions.push(unsubscribe);
  }

  /** @param restarted whether the members have run before */
  async startMembers(nodes: ReadonlyMap<string, string>, restarted: boolean): Promise<void> {
    const files = this.files;
    const missing: string[] = [];
    if (!restarted) await files?.restoreMembers(nodes.keys(), this.settings.firstRing);
    if (restarted) for (const id of nodes.keys()) if ((await files?.hasMember(id)) === false) missing.push(id);
    if (files?.isNew === false) mustHaveReplicas(this.settings, this.#ring, missing, files.path);
    for (const id of missing) this.#reportLostFiles(id);
    this.rebalancer.begin(this.#ring.epoch);
    this.#subscriptions.push(
      this.system.subscribe(memberTopic(this.settings.name), (event) => this.#onMemberEvent(event)),
      this.host.onNodeUp(() => {
        this.reconciler.request();
        if (this.isOnDisk) for (const id of this.members.ids) this.members.catchUp.begin(id);
      }),
    );
    await this.members.startAll(nodes, this.#ring, restarted);
  }

  /** Starts a member and commits its addition. */
  async join({ node, ...member }: NewMember & { readonly node: string }): Promise<void> {
    const { id } = member;
    this.#deployment.checkJoin(id, node);
    while (this.phases.of(id) === 'retiring') await this.phases.retirement(id);
    this.#mustBeOpen();
    const isRepeated = this.phases.clearInterrupted(id);
    if (this.members.ids.includes(id) && isRepeated) return;
    if (this.members.ids.includes(id) || this.phases.of(id) === 'joining') {
      const message = `The store '${this.settings.name}' already has a member '${id}'. Choose another id.`;
      throw dhtError('TROUPE_DHT_DUPLICATE_MEMBER', message, { id });
    }
    this.phases.beginJoin(id);
    try {
      await this.files?.beginJoin(id, node);
    } finally {
      this.phases.endJoin(id);
    }
    this.#mustBeOpen();
    this.nodes.set(id, node);
    try {
      await this.members.add(id, node, this.#ring);
      await this.submit({ kind: 'join', store: this.settings.name, member });
    } catch (error) {
      // The member must keep running if the ring may list it.
      if (!isTroupeError(error, 'TROUPE_DHT_OUTCOME_UNKNOWN') && !this.#isClosed) await this.#retire(id, 0, true);
      throw error;
    }
  }

  /** Forgets that a member was joining. Its files then count as those of a former member if it is removed. */
  async joined(id: string): Promise<void> {
    if (!this.members.ids.includes(id)) return;
    this.phases.clearInterrupted(id);
    await this.files?.joins.delete(id);
  }

  async leave(id: string): Promise<void> {
    await this.joined(id);
    await this.submit({ kind: 'leave', id });
  }

  /** Commits the removal of a member. It also stops a member whose join was never committed. */
  async remove(id: string): Promise<void> {
    await this.joined(id);
    await this.#proposals.get(id);
    await this.files?.leaves.delete(id);
    await this.submit({ kind: 'remove', id }).catch(async (error: unknown) => {
      if (!isTroupeError(error, 'TROUPE_DHT_NOT_MEMBER') || !this.members.ids.includes(id)) throw error;
      await this.#retire(id, 0, false);
    });
  }

  /** Resolves when a member that has left the ring no longer votes, so that its process can be stopped. */
  async departed(id: string): Promise<void> {
    const isMember = (): boolean => activeIds(this.#ring).includes(id as NodeId);
    while (!isMember() && (await this.#deployment.group.voters?.has(id).catch(() => true))) {
      this.#mustBeOpen();
      await this.host.sleep(VOTER_POLL_DELAY);
    }
  }

  /** @param timeout how long to wait for disks, and for members that are catching up */
  async health(timeout: number): Promise<LocalHealth> {
    const { catchUp, ids, records } = this.members;
    const [stalled] = await Promise.all([
      this.members.stalled(this.#ring, timeout),
      limitedCall(this.host, 'catching up', { timeout }, () => catchUp.finished).catch(() => {}),
    ]);
    const { voters, vacancies } = this.#deployment.group;
    const catchingUp = ids.filter((id) => catchUp.has(id) || voters?.isJoining);
    return { catchingUp, stalled, rejected: records.rejected, missingVoters: vacancies };
  }

  async submit(command: RingCommand): Promise<void> {
    this.#mustBeOpen();
    try {
      this.adopt(await this.#deployment.group.submit(command));
    } catch (error) {
      // The group may have lost its majority, or may have committed a ring that no one has seen.
      if (isTroupeError(error, 'TROUPE_DHT_UNAVAILABLE') || isTroupeError(error, 'TROUPE_DHT_OUTCOME_UNKNOWN')) {
        this.reconciler.request();
      }
      throw error;
    }
  }

  /** Resolves when no transition is in progress, departed members have stopped, and the voters have been updated. */
  async settled(): Promise<void> {
    while (this.#ring.next !== null && !this.#isClosed) await this.#ringChanged.promise;
    await Promise.all([...this.phases.retirements, this.reconciler.idle]);
    this.#mustBeOpen();
  }

  async close(): Promise<void> {
    this.#stopWorking();
    this.host.publish(ringTopic(this.settings.name), null);
    await this.#directory[Symbol.asyncDispose]();
    await Promise.all([
      this.members.close(),
      this.#deployment.group.close(),
      ...this.phases.retirements,
      ...this.#proposals.values(),
    ]);
    await this.reconciler.idle;
    // A reconciliation may have rebuilt the group in the meantime.
    await this.#deployment.group.close();
  }

  #stopWorking(): void {
    this.#phase = 'closed';
    for (const unsubscribe of this.#subscriptions.splice(0)) unsubscribe();
    this.reconciler.stop();
    this.rebalancer.stop();
    this.#ringChanged.resolve();
  }

  #onMemberEvent({ node, indication }: MemberEvent): void {
    if (indication.kind === 'ring') {
      if (indication.ring.epoch < this.#ring.epoch) this.members.tell(node, { kind: 'ring', ring: this.#ring });
      // Members pass on the rings that the controllers of other processes have committed.
      else this.adopt(indication.ring);
      this.members.detector.report(node);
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
          if (!this.#isClosed) this.members.tell(node, { kind: 'ring', ring: this.#ring });
        });
    }
  }

  /** Writes the files that must exist when a member's proposal commits. */
  async #prepareFiles(id: NodeId, { kind }: RingCommand): Promise<void> {
    if (this.files === undefined) return;
    if (kind === 'rejoin') {
      this.#reportLostFiles(id);
      return await this.members.records.recreated(id);
    }
    if (this.phases.of(id) !== 'retiring' && isLeaving(this.#ring, id)) await this.#deployment.prepareLeave(id);
  }

  /** Announces a committed ring, if it is newer than the current one. */
  adopt(ring: Ring): void {
    const former = this.#ring;
    if (ring.epoch <= former.epoch || this.#isClosed) return;
    this.#ring = ring;
    reportLostKeys(this.host.log, former, ring);
    // The progress of a finished transition stays readable.
    if (ring.next !== null) this.rebalancer.begin(ring.epoch);
    else {
      this.rebalancer.finish();
      this.#loggedLosses.clear();
    }
    if (this.isServing) this.#describe().catch(() => {});
    this.host.publish(ringTopic(this.settings.name), ring);
    for (const id of this.members.ids) this.members.tell(id, { kind: 'ring', ring });
    const active = new Set(activeIds(ring));
    for (const id of activeIds(former)) {
      if (active.has(id) || !this.#deployment.shouldRetire(id, former)) continue;
      // The pause lets the member finish the operations that it coordinates.
      void this.#retire(id, 2 * this.settings.core.retryTicks, ring.next === null);
    }
    this.reconciler.request();
    this.#ringChanged.resolve();
    this.#ringChanged = Promise.withResolvers();
  }

  /** @param deletesFiles whether the member holds nothing that the others lack */
  #retire(id: string, delay: number, deletesFiles: boolean): Promise<void> {
    const retire = async (): Promise<void> => {
      await this.host.sleep(delay);
      await this.members.stop(id);
      if (deletesFiles) await this.files?.deleteMember(id);
    };
    const retiring = retire().catch((err: unknown) => this.#warn(err, `cannot stop or clean up member '${id}'`));
    return this.phases.retire(id, retiring);
  }

  /** @returns whether the store's Raft group is healthy */
  async #reconcile(): Promise<boolean> {
    const outcome = await this.#deployment
      .reconcile()
      .catch((err: unknown) => this.#warn(err, "cannot update the store's Raft group: retrying"));
    if (outcome !== undefined) this.adopt(outcome.ring);
    return outcome?.isHealthy === true;
  }

  /** Publishes the description with which clients attach. */
  async #describe(): Promise<void> {
    const { core, waitTimeout } = this.settings;
    const { level, r, w, wMin = 1, sloppy, partitionStrategy, timeoutTicks: timeout } = core;
    const quorums = { level, r, w, wMin, sloppy };
    const description = { ring: this.#ring, level, w, quorums, partitionStrategy, timeout, waitTimeout };
    await this.#directory.ask.set({ ...description, isOnThreads: this.#deployment.isOnThreads });
  }

  #reportLostFiles(member: string): void {
    if (this.#loggedLosses.has(member)) return;
    this.#loggedLosses.add(member);
    const message = 'the files of a member are missing: refilling it from the other replicas';
    this.host.log.warn({ store: this.settings.name, member }, message);
  }

  #mustBeOpen(): void {
    if (this.#isClosed) throw handleClosed(this.settings.name);
  }

  #warn(err: unknown, message: string): undefined {
    if (!this.#isClosed && !this.#isSystemStopping) this.host.log.warn({ store: this.settings.name, err }, message);
  }
}
