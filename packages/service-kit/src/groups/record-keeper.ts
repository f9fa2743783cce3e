/**
 * Keeps the record of a group for the members of this process, and decides whether they belong to the group. On threads
 * it compares their stores with each other. In a cluster it exchanges reports before a member starts, with each stamp,
 * and whenever a process appears. If an older copy has started first, the next process's report stops it.
 */

import type { HeldPeers } from '@troupe/actors/internal';
import type { NodeId, TroupeError } from '@troupe/protocol';
import type { Cancel, ClientHost } from '../client-host.ts';
import type { GroupView } from '../monitoring/group-health.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { GroupKnowledge } from './group-knowledge.ts';
import {
  type GroupRecord,
  type History,
  historyAfter,
  type Intent,
  NO_HISTORY,
  type RecordReport,
  stamped,
} from './group-record.ts';
import type { GroupName } from './member-actors.ts';
import { PeerGate } from './peer-gate.ts';
import type { Placement } from './placement.ts';
import { foreignStore, type MachineClaim, otherMachine, outdatedStore, type RecordErrors } from './record-errors.ts';
import { RecordFile } from './record-file.ts';
import { RecordPeers } from './record-peers.ts';

/** @internal What a protocol adds to the record. */
export interface RecordOptions {
  readonly machine?: MachineClaim | undefined;
  /** How many processes may lie. A rejection then needs the answers of one more listed process. @default 0 */
  readonly faults?: number | undefined;
  /** Reads the position of the group when a stopped member's store joined it. Undefined for a founder's store. */
  readonly joinedAfter?: ((location: StoreLocation) => Promise<number | undefined>) | undefined;
}

export interface RecordPlan extends GroupName, RecordOptions {
  readonly placement: Pick<Placement, 'members' | 'isClustered'>;
  /** Returns null for a member that has no directory. */
  readonly locate: (self: NodeId) => StoreLocation | null;
  readonly errors: RecordErrors;
}

/** A member that has loaded its store. */
export interface RunningMember {
  /** Stops the member, because its store has turned out to be outdated or foreign. */
  stop(reason: TroupeError): Promise<unknown>;
  /** Returns a number that changes when the member stores something. */
  readonly position?: (() => Promise<number>) | undefined;
}

/** The interval between the stamps of a member whose position moves. @units milliseconds */
const STAMP_INTERVAL = 5_000;
/** How long a check waits for other processes. @units milliseconds */
const CHECK_TIMEOUT = 1_000;
/** How long a start or a stop waits for other processes to confirm a stamp. @units milliseconds */
const SHARE_TIMEOUT = 250;
/** How long a stop waits for a hung disk. @units milliseconds */
const CLOSE_TIMEOUT = 3_000;

/** @internal The record of a group in one process. */
export class RecordKeeper {
  readonly #host: ClientHost;
  readonly #plan: RecordPlan;
  readonly #faults: number;
  readonly #peers: RecordPeers;
  readonly #known = new GroupKnowledge();
  readonly #files = new Map<NodeId, RecordFile>();
  /** Only the records of these members are written, because their stores are locked. */
  readonly #running = new Map<NodeId, RunningMember & { readonly run: string }>();
  readonly #rejections = new Map<NodeId, TroupeError>();
  /** The result of `joinedAfter` for the stores that had no history when they were checked. */
  readonly #joins = new Map<NodeId, number | undefined>();
  readonly #subscriptions: Cancel[] = [];
  readonly #gate = new PeerGate({
    isRejected: () => this.#rejections.size > 0,
    exchange: () => void this.#host.detached(() => this.#exchange(CHECK_TIMEOUT)),
  });
  #cancelTimer: Cancel | undefined;
  /** Whether all processes have answered the last exchange. */
  #isShared = true;
  #stopping: Promise<unknown> = Promise.resolve();
  #closing: Promise<void> | undefined;

  constructor(host: ClientHost, plan: RecordPlan) {
    this.#host = host;
    this.#plan = plan;
    this.#faults = plan.placement.isClustered ? (plan.faults ?? 0) : 0;
    this.#peers = new RecordPeers(host, plan);
  }

  /**
   * Compares the members that are about to start with the group. `rejectionOf` then has the result for each store.
   *
   * @throws (rejects) the code of `machine`
   */
  async check(members: readonly NodeId[]): Promise<void> {
    if (members.length === 0) return;
    const locations = members.flatMap((self) => this.#plan.locate(self) ?? []);
    const files = await Promise.all(locations.map((location) => RecordFile.open(this.#host.disk, location)));
    await this.#readJoins(files);
    for (const file of files) this.#add(file);
    await this.#refresh();
    for (const self of members) {
      // During an upgrade, a member may restart with the machine that it has already run in the group.
      if (this.#files.get(self)?.record.machine !== this.#plan.machine?.version)
        this.mustShareMachine(this.#known.machines);
    }
  }

  /** Returns the part of a checked member's argument that keeps it from sending to the peers that were unreachable. */
  async holdPeers(self: NodeId): Promise<{ heldPeers?: HeldPeers }> {
    const { isClustered, members } = this.#plan.placement;
    const record = this.#files.get(self)?.record;
    // A protocol that tolerates lying members also tolerates an outdated one.
    if (!isClustered || this.#faults > 0 || record === undefined) return {};
    const peers = [...members, ...record.progress.map(([id]) => id)];
    return await this.#gate.hold(
      this.#host,
      peers.filter((id) => id !== self),
    );
  }

  /** Returns why the store of a member cannot run in the group, or undefined if it can. */
  rejectionOf(self: NodeId): TroupeError | undefined {
    return this.#rejections.get(self);
  }

  /** Whether the group remembers a stamp that a checked store lacks, even if the store has no origin or record yet. */
  lacksStamp(self: NodeId): boolean {
    const file = this.#files.get(self);
    return file !== undefined && this.#known.witnessesAgainst(self, file.origin, file.record).length > this.#faults;
  }

  /** Rejects a store that a protocol's own check has found to be an older copy. */
  async markOutdated(location: StoreLocation, outdatedBy: readonly NodeId[]): Promise<void> {
    if (this.#rejections.has(location.self)) return;
    this.#rejections.set(location.self, outdatedStore(this.#plan.errors, location, outdatedBy));
    // Other members may be down at the next start, whereas the store's own record is always available.
    if (!outdatedBy.includes(location.self)) await this.#update(location.self, () => ({ outdatedBy }));
  }

  /** Records why the group runs without a member, for the health report. */
  leftOut(self: NodeId, reason: TroupeError): void {
    this.#rejections.set(self, reason);
  }

  /** @throws the result of `rejectionOf` */
  mustMatch(self: NodeId): void {
    if (this.#rejections.has(self)) throw this.#rejections.get(self);
  }

  /** Checks this process before it adds a member. @throws (rejects) the code of `machine` */
  async mustAdmit(): Promise<void> {
    await this.#refresh();
    this.mustShareMachine(this.#known.machines);
  }

  /** @throws the code of `machine` if none of the other processes runs this machine, and no upgrade is declared */
  mustShareMachine(others: ReadonlyMap<NodeId, string>): void {
    const { machine, group } = this.#plan;
    if (machine === undefined || machine.isAccepted) return;
    const differing = [...others].filter(([, version]) => version !== machine.version);
    if (differing.length > this.#faults && others.size - differing.length <= this.#faults)
      throw otherMachine(machine, group, ...(differing[0] as [NodeId, string]));
  }

  /** Records that a new store supersedes all earlier stores of its member. @throws (rejects) TROUPE_STORAGE_… */
  async created(self: NodeId): Promise<void> {
    await this.stopped(self);
    this.#files.delete(self);
    this.#rejections.delete(self);
    this.#joins.delete(self);
    const location = this.#plan.locate(self);
    if (location === null) return;
    const file = await RecordFile.open(this.#host.disk, location);
    await file.update(() => ({ ...this.#newHistory(self), outdatedBy: undefined }));
    this.#files.set(self, file);
  }

  /** Stamps the store of a member that has loaded it, and keeps doing so. A store without a record gets one. */
  async started(self: NodeId, member: RunningMember): Promise<void> {
    const file = await this.#open(self);
    if (this.#closing !== undefined) return;
    if (file?.isUnreadable) {
      this.#host.log.warn({ path: file.location.path }, 'the record of a group is unreadable, and is written again');
      await this.#update(self, () => this.#newHistory(self));
    }
    const run = `${Math.floor(this.#host.wall()).toString(36)}-${this.#host.randomId().slice(0, 8)}`;
    this.#running.set(self, { ...member, run });
    this.#compare();
    await this.#stamp(self, undefined);
    const sharing = this.#share(SHARE_TIMEOUT);
    this.#watch();
    await sharing;
  }

  /** Ends the writes to the store of a member that is about to stop. */
  async stopped(self: NodeId): Promise<void> {
    if (!this.#running.delete(self)) return;
    const written = this.#update(self, () => ({}));
    this.#files.delete(self);
    await written;
  }

  /** The last position that the store of a member of this process has recorded. */
  positionOf(self: NodeId): number {
    return this.#files.get(self)?.record.runs.at(-1)?.position ?? 0;
  }

  intentOf(member: NodeId): Intent | undefined {
    return this.#known.intentOf(member);
  }

  /**
   * Records a decision about a member, here and in all reachable processes. Returns whether it did.
   *
   * @param only the intents that it may replace. By default, it replaces any.
   */
  async setIntent(member: NodeId, intent: Intent, only?: readonly Intent[]): Promise<boolean> {
    await this.#exchange(SHARE_TIMEOUT);
    if (only?.includes(this.intentOf(member) as Intent) === false) return false;
    this.#known.decide(member, intent, this.#host.wall());
    await this.#share(SHARE_TIMEOUT);
    return true;
  }

  /** Adds the intended members, the rejected stores and the machines that differ to a protocol's view of the group. */
  async complete(pending: GroupView | Promise<GroupView>, timeout: number): Promise<GroupView> {
    const [view] = await Promise.all([pending, this.#within(timeout, this.#exchange(timeout))]);
    const members = view.members.map((member) => ({
      ...member,
      problem: member.problem && (this.#rejections.get(member.id as NodeId)?.message ?? member.problem),
    }));
    const intended = [...(view.intended ?? []), ...this.#known.expected];
    return { ...view, members, intended, problem: this.#problemOf(view) ?? view.problem };
  }

  /** Stamps the stores a last time, so that every copy from this run is outdated. Call it before the members stop. */
  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  /** What this process sends to the others. */
  get report(): RecordReport {
    const self = this.#host.process as NodeId;
    const file = this.#files.get(self);
    const { base, runs, joinedAfter } = file?.record ?? NO_HISTORY;
    const run = this.#running.get(self)?.run;
    // A stamp that was only read may not be durable: its process may have been killed before the sync.
    const history = runs.at(-1)?.run === run ? { base, runs, joinedAfter } : NO_HISTORY;
    const running = run === undefined ? undefined : history;
    const { progress, intents } = this.#known.storedBy(self);
    const machine = this.#plan.machine?.version;
    return { self, origin: file?.origin, machine, progress: file === undefined ? [] : progress, intents, running };
  }

  /** Takes the report of a process that asks. It resolves once a member that the report has exposed has stopped. */
  async receive(report: RecordReport): Promise<void> {
    // The sender of a request is not known. If processes may lie, only their answers count.
    if (this.#faults > 0) return void this.#exchange(CHECK_TIMEOUT, false);
    this.#take(report.self, report);
    await this.#stopping;
  }

  async #open(self: NodeId): Promise<RecordFile | undefined> {
    const location = this.#plan.locate(self);
    if (location === null) return undefined;
    const file = await RecordFile.open(this.#host.disk, location);
    this.#add(file);
    return file;
  }

  #add(file: RecordFile): void {
    this.#files.set(file.location.self, file);
    this.#known.load(file.record);
  }

  /** A store without a history is either a copy from before an upgrade, or a replacement made during a rollback. */
  async #readJoins(files: readonly RecordFile[]): Promise<void> {
    const { placement, joinedAfter } = this.#plan;
    if (!placement.isClustered && files.every(({ record }) => record.progress.length === 0)) return;
    for (const { location, record } of files)
      if (record.base === 0 && record.runs.length === 0) this.#joins.set(location.self, await joinedAfter?.(location));
  }

  #historyOf({ location, record: { base, runs, joinedAfter } }: RecordFile): History {
    return { base, runs, joinedAfter: joinedAfter ?? this.#joins.get(location.self) };
  }

  async #refresh(): Promise<void> {
    const { placement } = this.#plan;
    if (!placement.isClustered) {
      for (const id of placement.members) {
        const file = this.#files.get(id) ?? (await this.#open(id));
        if (file !== undefined) this.#known.reports.set(id, { ...file.record, self: id, origin: file.origin });
      }
    }
    await this.#exchange(CHECK_TIMEOUT);
    this.#compare();
    await this.#stopping;
  }

  async #exchange(timeout: number, sendsReport = true): Promise<void> {
    if (!this.#plan.placement.isClustered || this.#host.isEnded) return;
    // Only a process with a running member watches the others.
    if (this.#running.size === 0) this.#peers.forgetProcesses();
    const before = new Map(this.#known.reports);
    const report = sendsReport ? this.report : undefined;
    this.#isShared = await this.#peers.exchange(report, timeout, (id, theirs) => this.#take(id, theirs));
    for (const [id, old] of before) if (this.#known.reports.get(id) === old) this.#known.reports.delete(id);
  }

  #take(id: NodeId, report: RecordReport | undefined): void {
    if (this.#faults > 0 && !this.#plan.placement.members.includes(id)) return;
    const self = this.#host.process as NodeId;
    if (report === undefined) this.#known.forget(id);
    else this.#known.take(this.#faults > 0 ? { ...report, intents: [] } : report, this.#files.get(self));
    // Another handle in this process reports its decisions too, but it is not another member.
    if (id === self && this.#running.has(self)) this.#known.reports.delete(id);
    this.#compare();
    if (id !== self) this.#gate.onReport(id, report, this.#files.get(self)?.origin);
    void this.#save();
  }

  /** Rejects the stores that the reports expose, and stops their members. */
  #compare(): void {
    if (this.#closing !== undefined) return;
    for (const [self, file] of this.#files) {
      const err = this.#rejections.get(self) ?? this.#faultOf(file);
      if (err === undefined) continue;
      this.#rejections.set(self, err);
      const member = this.#running.get(self);
      if (member === undefined) continue;
      this.#running.delete(self);
      this.#host.log.error(
        { group: this.#plan.group, err },
        'a member stops, because its store does not match its group',
      );
      this.#stopping = Promise.allSettled([this.#stopping, this.#host.detached(() => member.stop(err))]);
    }
  }

  #faultOf(file: RecordFile): TroupeError | undefined {
    const { location, origin, record, isComparable } = file;
    const { errors, placement } = this.#plan;
    if (!isComparable) return undefined;
    const foreign = this.#known.outnumbering(origin, this.#running.has(location.self) && this.#gate.hasMetGroup);
    if (foreign.length > this.#faults) return foreignStore(errors, location, foreign);
    const outdatedBy = record.outdatedBy ?? this.#known.witnessesAgainst(location.self, origin, this.#historyOf(file));
    if (outdatedBy.length <= this.#faults) return undefined;
    if (placement.isClustered)
      this.#stopping = Promise.all([this.#stopping, this.#update(location.self, () => ({ outdatedBy }))]);
    return outdatedStore(errors, location, outdatedBy);
  }

  #problemOf({ members }: GroupView): string | undefined {
    const { machine, placement } = this.#plan;
    const isMember = (member: NodeId): boolean => members.some(({ id }) => id === member);
    const self = this.#host.process as NodeId;
    if (placement.isClustered && this.#running.has(self) && !isMember(self))
      return `This process runs ${self}, which has been removed or not added yet. Stop the process, or call addMember.`;
    const machines = new Map([...this.#known.machines].filter(([id]) => isMember(id)));
    if (machine !== undefined && this.#running.has(self)) machines.set(self, machine.version);
    if (new Set(machines.values()).size <= 1) return undefined;
    const list = [...machines].map(([id, version]) => `${id} runs ${version}`).sort();
    return `The members run different machines: ${list.join('; ')}. Finish the upgrade before you write.`;
  }

  #newHistory(self: NodeId): Partial<GroupRecord> {
    return historyAfter(this.#known.highestCountOf(self, this.#faults), this.#host.wall());
  }

  async #stamp(self: NodeId, position: number | undefined): Promise<void> {
    const run = this.#running.get(self)?.run;
    const file = this.#files.get(self);
    if (run === undefined || file === undefined) return;
    await this.#update(self, (record) => ({
      ...this.#historyOf(file),
      ...stamped(record, run, position),
      ...this.#known.storedBy(self),
      machine: this.#plan.machine?.version,
    }));
    if (file.record.runs.at(-1)?.run === run) this.#known.advance(self, file.record);
  }

  /** The member itself reports a full or failing disk. The record then stays as it is until a later write succeeds. */
  async #update(self: NodeId, change: (record: GroupRecord) => Partial<GroupRecord>): Promise<void> {
    await this.#files
      .get(self)
      ?.update((record) => (this.#host.isEnded ? {} : change(record)))
      .catch((err: unknown) => this.#host.log.debug({ member: self, err }, 'cannot write the record of a group'));
  }

  async #save(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((self) => this.#update(self, () => this.#known.storedBy(self))));
  }

  async #share(timeout: number): Promise<void> {
    await this.#exchange(timeout);
    await this.#save();
  }

  #watch(): void {
    if (this.#subscriptions.length > 0 || this.#closing !== undefined) return;
    const host = this.#host;
    this.#subscriptions.push(host.beforeShutdown(async (phase) => phase === 'stopping' && (await this.close())));
    if (this.#plan.placement.isClustered)
      this.#subscriptions.push(this.#peers.watch(() => void this.#exchange(CHECK_TIMEOUT)));
    if (this.#files.size > 0) this.#schedule();
  }

  #schedule(): void {
    if (this.#closing !== undefined) return;
    this.#cancelTimer = this.#host.after(STAMP_INTERVAL, () => void this.#stampMoved().then(() => this.#schedule()));
  }

  async #stampMoved(): Promise<void> {
    const stampIfMoved = async ([self, member]: readonly [NodeId, RunningMember]): Promise<boolean> => {
      const position = await member.position?.().catch(() => undefined);
      if (position === undefined || position === this.positionOf(self) || this.#running.get(self) !== member)
        return false;
      await this.#stamp(self, position);
      return true;
    };
    if (this.#isAlone) return;
    const moved = await Promise.all([...this.#running].map(stampIfMoved));
    if (this.#closing === undefined && (moved.includes(true) || !this.#isShared)) await this.#share(CHECK_TIMEOUT);
  }

  /** Whether there is no other member that could remember a stamp. */
  get #isAlone(): boolean {
    return !this.#plan.placement.isClustered && this.#running.size < 2;
  }

  /** Waits for some work, until the timeout expires or the owner ends. */
  async #within(timeout: number, work: Promise<void>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancels = [this.#host.after(timeout, resolve), this.#host.onEnd(resolve)];
    await Promise.race([promise, work]);
    for (const cancel of cancels) cancel();
  }

  async #close(): Promise<void> {
    const stampAll = async (): Promise<void> => {
      const members = [...this.#running.keys()].filter((self) => this.#files.has(self));
      if (members.length > 0 && !this.#isAlone) {
        await Promise.all(members.map((self) => this.#stamp(self, undefined)));
        await this.#share(SHARE_TIMEOUT);
      }
      await Promise.all(members.map((self) => this.stopped(self)));
    };
    this.#cancelTimer?.();
    await this.#within(CLOSE_TIMEOUT, stampAll());
    this.#running.clear();
    for (const cancel of this.#subscriptions) cancel();
    await this.#gate.close();
  }
}
