/**
 * A handle to a running cluster. Requests go to whoever leads, and go again until they are answered or their time is over;
 * commands are applied once, whatever happens on the way. It ends what it has started.
 */
import { memberName, type OwnedRef, optionInvalid, type RefOf, type Subscription, type System } from '@troupe/actors';
import { isTroupeError, type NodeId, nodeId } from '@troupe/protocol';
import {
  type Configuration,
  type LogIndex,
  type LogPosition,
  type MembershipChange,
  membersOf,
  type NodeChange,
  type RaftReply,
  type RaftRequest,
  type RaftStatus,
  type ReadConsistency,
  type Term,
} from '@troupe/raft';
import { BackupFile } from './backup.ts';
import { Asker, pause } from './client/asker.ts';
import { copyFrom } from './client/copier.ts';
import {
  committedBefore,
  confirmedWithout,
  mustBeFitToVote,
  mustLeaveQuorum,
  votesGivenBy,
} from './client/fit-to-vote.ts';
import { type FollowOptions, follow } from './client/follower.ts';
import { listensNoMore, type RaftEvent, type RaftListener } from './client/listener.ts';
import { type MemberRef, Members } from './client/members.ts';
import { Proposer } from './client/proposer.ts';
import { answerOf, Reader } from './client/reader.ts';
import { checkRequestOptions, type RequestOptions, TIMEOUT_DEFAULT } from './client/request-options.ts';
import { raftError } from './errors.ts';

const STATUS_MILLISECONDS = 1_000;
const CONSISTENCIES: readonly ReadConsistency[] = ['read-index', 'lease', 'stale'];
const JOIN_AS = ['voter', 'learner', 'witness'] as const;

export interface ReadOptions extends RequestOptions {
  /** Default `read-index`. */
  readonly consistency?: ReadConsistency;
  /** Who is to answer a stale read. Default: any. */
  readonly node?: string;
}

export interface ChangeOptions extends RequestOptions {
  /**
   * Gives a vote also to one that this handle does not run, or that lacks what is committed, and leaves voters of whom too few are
   * heard: the quorum may be lost by it.
   */
  readonly force?: boolean;
}

export interface JoinOptions extends RequestOptions {
  /** Of the system. Default: that of the member's name. */
  readonly node?: string;
  /** Default `voter`. */
  readonly as?: (typeof JOIN_AS)[number];
}

/** What a handle needs to start members, and to end all. */
export interface Cluster {
  readonly system: System;
  readonly name: string;
  /** Of one that joins; none where members are in memory. */
  readonly makeStore: (id: NodeId, joinedAfter: LogPosition) => Promise<void>;
  readonly startMember: (id: NodeId, systemNode: string, joinedAfter?: LogPosition) => Promise<OwnedRef<never>>;
  readonly listener: OwnedRef<never>;
  readonly listenerId: number;
  readonly commandBytesMax: number;
  readonly sessionLifetime: number;
  readonly tickMilliseconds: number;
  /** By how much a spare may be behind. */
  readonly thriftyMilliseconds: number;
}

export class RaftHandle<Command, Query, Result, Answer> implements AsyncDisposable {
  readonly cluster: string;
  private readonly parts: Cluster;
  private readonly closing = new AbortController();
  private readonly members = new Members(this.closing.signal);
  /** Those that end with it. */
  private readonly owned = new Map<NodeId, OwnedRef<never>>();
  /** Those that run, and are yet to be added. */
  private readonly joining = new Set<NodeId>();
  private readonly proposer: Proposer;
  private readonly asker = new Asker(this.members);
  private readonly readers = new Map<ReadConsistency, Reader>();
  private readonly watchers = new Set<(event: RaftEvent) => void>();
  private readonly nodesUp: Subscription;
  private ending: Promise<void> | undefined;

  /** @internal */
  constructor(parts: Cluster) {
    this.parts = parts;
    this.cluster = parts.name;
    this.proposer = new Proposer(this.members, parts);
    // What a member was spawned with has another listener, if it was not by this handle.
    this.nodesUp = parts.system.onEvent(({ type, node }) => {
      if (type !== 'node-up') return;
      for (const id of this.members.ids)
        if (this.members.ref(id).node === node && this.owned.get(id) !== this.members.find(id)) this.listenTo(id);
    });
    this.members.onLeader((leader) => this.meet([leader]));
    handlesOf(parts.system).add(this);
  }

  /** How long a tick of log time lasts. */
  get tickMilliseconds(): number {
    return this.parts.tickMilliseconds;
  }

  /** Members that this handle has started, or found. */
  get nodes(): readonly NodeId[] {
    return this.members.ids;
  }

  [Symbol.for('nodejs.util.inspect.custom')](): string {
    return `RaftHandle<${this.cluster}: ${this.nodes.join(', ')}>`;
  }

  /** Who leads, as far as this handle has heard. */
  get leader(): NodeId | null {
    return this.members.leader;
  }

  /**
   * Has a command applied, once, and gives its result. Commands of one turn go as one request; of those that were not awaited one
   * after the other, the order is not promised.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_NO_LEADER, TROUPE_RAFT_OUTCOME_UNKNOWN, TROUPE_RAFT_CANCELLED,
   * TROUPE_RAFT_OVERLOADED, TROUPE_RAFT_COMMAND_TOO_LARGE, TROUPE_RAFT_COMMAND_MALFORMED, TROUPE_RAFT_RESULT_MALFORMED,
   * TROUPE_RAFT_DISK_FAILED, TROUPE_RAFT_CLOSED
   */
  propose(command: Command, options?: RequestOptions): Promise<Result> {
    return this.proposer.propose(command, options) as Promise<Result>;
  }

  /**
   * Asks the machine. By default linearizable: all that was answered before the call is seen.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_NO_LEADER, TROUPE_RAFT_CANCELLED, TROUPE_RAFT_OVERLOADED,
   * TROUPE_RAFT_QUERY_FAILED, TROUPE_RAFT_DISK_FAILED, TROUPE_RAFT_NO_LEASE, TROUPE_RAFT_MEMBER_UNKNOWN, TROUPE_RAFT_CLOSED;
   * TROUPE_VALUE_REFUSED, TROUPE_FRAME_TOO_LARGE of an answer that can't be sent
   */
  async read(query: Query, options: ReadOptions = {}): Promise<Answer> {
    checkRequestOptions('handle.read', options, ['consistency', 'node']);
    const { consistency = 'read-index', node } = options;
    if (!CONSISTENCIES.includes(consistency))
      throw optionInvalid('consistency', `one of ${CONSISTENCIES.join(', ')}`, consistency);
    const question = { kind: 'ask', query, mayWait: node === undefined } as const;
    if (node !== undefined) {
      const request: RaftRequest = { kind: 'read', queries: [question], consistency };
      const reply = await this.asker.one(nodeId(node), request, options);
      return answerOf((reply as Extract<RaftReply, { kind: 'read' }>).answers[0] as never) as Answer;
    }
    return answerOf(await this.reader(consistency).read(question, options)) as Answer;
  }

  /**
   * What a member's machine answers, now and whenever more is applied there: of what comes at once, the last answer alone. It
   * waits without asking, and goes on with another member where one falls silent, so an answer may be older than the last. It
   * ends with its signal, or where the loop over it does.
   *
   * @throws (rejects) TROUPE_RAFT_NO_LEADER where no member answers for `timeout`; as `read`
   */
  follow(query: () => Query, options: FollowOptions<Answer> = {}): AsyncGenerator<Answer, void> {
    const followed = {
      members: this.members,
      watch: (tell: (event: RaftEvent) => void) => this.watch(tell),
    };
    return follow(followed, query, (answer) => answerOf(answer) as Answer, options);
  }

  /** What each member says of itself; of one that can't be asked, the error. One that has left, and ended, is none any more. */
  async status(): Promise<ReadonlyMap<NodeId, RaftStatus | Error>> {
    const refs = new Map(this.members.ids.map((id) => [id, this.members.find(id)]));
    const all = [...refs.keys()].map(async (id): Promise<[NodeId, RaftStatus | Error]> => {
      const outcome = await this.members.ask(id, { kind: 'status' }, STATUS_MILLISECONDS);
      if (outcome.kind !== 'replied') return [id, asError(outcome.error)];
      const { reply } = outcome;
      if (reply.kind !== 'status') return [id, new Error(`Expected a status, got '${reply.kind}'.`)];
      this.members.heard(reply.status.leader, reply.status.term);
      return [id, reply.status];
    });
    const statuses = new Map(await Promise.all(all));
    for (const id of goneFrom(statuses, this.leader)) {
      statuses.delete(id);
      // It may have come again meanwhile.
      if (this.members.find(id) !== refs.get(id)) continue;
      this.owned.delete(id);
      this.members.delete(id);
    }
    return statuses;
  }

  /** Calls back with what members indicate: who leads, configurations, log snapshots. @throws TROUPE_OPTION_INVALID */
  watch(tell: (event: RaftEvent) => void): Subscription {
    if (typeof tell !== 'function') throw optionInvalid('the argument of handle.watch', 'a function', tell);
    this.watchers.add(tell);
    const end = (): void => {
      this.watchers.delete(tell);
    };
    return Object.assign(end, { [Symbol.dispose]: end });
  }

  /**
   * Changes who takes part, and resolves once that is committed. Who gets a vote must run here, and as a learner have caught up,
   * which is waited for: `join` does all of that. Of the voters that are left a quorum must be heard of. Without `force`, all
   * else is refused, since it may cost the quorum for good.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_MEMBER_UNKNOWN, TROUPE_RAFT_NOT_CAUGHT_UP, TROUPE_RAFT_QUORUM_SILENT,
   * TROUPE_RAFT_INVALID_CHANGE, TROUPE_RAFT_CHANGE_IN_PROGRESS, TROUPE_RAFT_OUTCOME_UNKNOWN, TROUPE_RAFT_NO_LEADER,
   * TROUPE_RAFT_CANCELLED
   */
  async changeMembership(change: MembershipChange, options: ChangeOptions = {}): Promise<Configuration> {
    checkRequestOptions('handle.changeMembership', options, ['force']);
    return await this.change(change, options, false);
  }

  /**
   * Hands the leadership to a voter, or to the one that is furthest. Commands wait meanwhile, for an election timeout at most;
   * where nobody has taken over by then, it is tried twice more.
   *
   * @returns who leads
   * @throws (rejects) TROUPE_OPTION_INVALID; TROUPE_RAFT_ROLE of one that can't lead; TROUPE_RAFT_TRANSFER_FAILED where it is
   * silent or did not take over; TROUPE_RAFT_OUTCOME_UNKNOWN, TROUPE_RAFT_NO_LEADER, TROUPE_RAFT_CANCELLED
   */
  async transferLeadership(to: string | null = null, options: RequestOptions = {}): Promise<NodeId> {
    checkRequestOptions('handle.transferLeadership', options);
    const request: RaftRequest = { kind: 'transfer-leadership', to: to === null ? null : nodeId(to) };
    // Handed to the same one twice, it is handed over once.
    const { leader, term } = (await this.asker.leader(request, { ...options, repeats: to !== null })) as Extract<
      RaftReply,
      { kind: 'leadership-transferred' }
    >;
    this.members.heard(leader, term);
    return leader;
  }

  /** Has a member take a log snapshot, and drop the entries before it: of all that is committed, where somebody leads. @returns up to where */
  async takeSnapshot(node: string, options: RequestOptions = {}): Promise<LogIndex> {
    checkRequestOptions('handle.takeSnapshot', options);
    const { timeout = TIMEOUT_DEFAULT } = options;
    // One that has just come back has applied nothing of its log yet; when it can answer a read, it has.
    const hasApplied: RaftRequest = { kind: 'read', queries: [], consistency: 'read-index' };
    const read = await this.asker.one(nodeId(node), hasApplied, { ...options, timeout: timeout / 2 }).catch(() => {});
    const take = async (): Promise<LogIndex> => {
      const reply = await this.asker.one(nodeId(node), { kind: 'take-snapshot' }, options);
      return (reply as Extract<RaftReply, { kind: 'snapshot-taken' }>).lastIncludedIndex;
    };
    const taken = await take();
    // It may be one that was under way already. The next begins after this call, whoever asks for it.
    return read?.kind === 'read' && taken >= read.index ? taken : await take();
  }

  /**
   * Starts a new member, with an empty store of its own, and has it added: as a learner first, then, once it has caught up, as a
   * voter; each of these steps has the timeout. Nothing is made before a leader has said what is committed. It waits for other
   * changes of membership. Where it fails before the member is added, or its process ends, it can be called
   * again; after TROUPE_RAFT_NOT_CAUGHT_UP the member is a learner, and after TROUPE_RAFT_OUTCOME_UNKNOWN it runs on, and
   * `changeMembership` does what `status` lacks.
   *
   * @throws (rejects) as `changeMembership`; TROUPE_RAFT_STORE_EXISTS
   */
  async join(member: string, options: JoinOptions = {}): Promise<Configuration> {
    checkRequestOptions('handle.join', options, ['node', 'as']);
    const { node = member, as = 'voter', ...its } = options;
    if (!JOIN_AS.includes(as)) throw optionInvalid('as', `one of ${JOIN_AS.join(', ')}`, as);
    this.members.mustBeOpen();
    const id = nodeId(member);
    if ((await this.running(id)) !== undefined)
      throw raftError(
        'TROUPE_RAFT_INVALID_CHANGE',
        `Expected a member that does not run yet, got ${id}, which does. handle.changeMembership changes what it takes part in.`,
        { node: id },
      );
    const committed = await committedBefore(this.members, id, its);
    await this.parts.makeStore(id, committed);
    await this.start(id, node, committed);
    let added: Configuration;
    this.joining.add(id);
    try {
      added = await this.changeNode({ kind: as === 'witness' ? 'add-witness' : 'add-learner', node: id }, its);
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_RAFT_OUTCOME_UNKNOWN')) await this.stop(id);
      throw error;
    } finally {
      this.joining.delete(id);
    }
    return as === 'voter' ? await this.changeNode({ kind: 'add-voter', node: id }, its) : added;
  }

  /**
   * Has a member removed, after other changes of membership, and then ends its actor. Its store stays where it is. One that is
   * no member any more and still runs, as after TROUPE_RAFT_OUTCOME_UNKNOWN, is ended too.
   *
   * @throws (rejects) as `changeMembership`
   */
  async remove(member: string, options: RequestOptions = {}): Promise<Configuration> {
    checkRequestOptions('handle.remove', options);
    const id = nodeId(member);
    const configuration = await this.changeNode({ kind: 'remove', node: id }, options).catch((error: unknown) =>
      this.leftAlready(id, error, options),
    );
    await this.stop(id);
    return configuration;
  }

  /** The configuration without one that runs here, where its removal was refused as that of no member. @throws (rejects) else the refusal */
  private async leftAlready(id: NodeId, refusal: unknown, options: RequestOptions): Promise<Configuration> {
    const ref = this.members.find(id);
    if (!isTroupeError(refusal, 'TROUPE_RAFT_INVALID_CHANGE') || ref === undefined || this.joining.has(id))
      throw refusal;
    // Who has refused may lead no more, and not know that it was added.
    const { configuration } = await confirmedWithout(this.members, id, options).catch((error: unknown) => {
      throw isTroupeError(error, 'TROUPE_RAFT_INVALID_CHANGE') ? refusal : error;
    });
    // It may have been ended meanwhile, and another of that name started.
    if (this.members.find(id) !== ref) throw refusal;
    return configuration;
  }

  /** Wanted whatever else changes: it waits for that. */
  private changeNode(change: NodeChange, options: RequestOptions): Promise<Configuration> {
    return this.change({ kind: 'simple', change }, options, true);
  }

  private async change(
    change: MembershipChange,
    { force = false, ...options }: ChangeOptions,
    waits: boolean,
  ): Promise<Configuration> {
    const { timeout = TIMEOUT_DEFAULT } = options;
    const deadline = performance.now() + timeout;
    const left = (): RequestOptions => ({ ...options, timeout: Math.max(0, deadline - performance.now()) });
    this.members.mustBeOpen();
    for (let busy: unknown; ; await pause()) {
      try {
        const request: RaftRequest = force ? { kind: 'change-membership', change } : await this.checked(change, left);
        const reply = await this.asker.leader(request, left());
        return (reply as Extract<RaftReply, { kind: 'membership-changed' }>).configuration;
      } catch (error) {
        if (waits && isTroupeError(error, 'TROUPE_RAFT_CHANGE_IN_PROGRESS')) busy = error;
        // Its time has gone by waiting, and none was left to ask who leads.
        else if (isTroupeError(error, 'TROUPE_RAFT_NO_LEADER') && this.leader !== null) throw busy ?? error;
        else throw error;
      }
    }
  }

  /**
   * For the voters alone that it was checked with. 1. n4 is down, and n2 and n3 are removed at once; 2. each would leave two of three
   * that live; 3. the second is made after the first, and leaves n1 and n4.
   */
  private async checked(change: MembershipChange, left: () => RequestOptions): Promise<RaftRequest> {
    for (const vote of votesGivenBy(change)) await mustBeFitToVote(this.members, vote, left());
    return { kind: 'change-membership', change, ifVoters: await mustLeaveQuorum(this.members, change, left()) };
  }

  /**
   * Writes all that the machine holds, sessions too, into a new file: see `restore`. Whatever was answered before the call is in
   * it. A follower copies it where there is one, so that the leader goes on.
   *
   * @returns the index of the last command in it
   * @throws (rejects) as `read`; TROUPE_RAFT_BACKUP_FAILED where the file can't be made or written: then there is none
   */
  async backup(file: string, options: RequestOptions = {}): Promise<LogIndex> {
    checkRequestOptions('handle.backup', options);
    this.members.mustBeOpen();
    await using written = await BackupFile.create(file);
    const { index, time, data } = await copyFrom(this.members, this.reader('read-index'), await this.status(), options);
    await written.write({ cluster: this.cluster, index, time, data: new Uint8Array(data) });
    return index;
  }

  /** Ends the members that this handle has started, and its session. What waits fails. */
  async close(): Promise<void> {
    this.ending ??= this.end();
    await this.ending;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** @internal */
  async start(id: NodeId, systemNode: string, joinedAfter?: LogPosition): Promise<void> {
    const ref = await this.parts.startMember(id, systemNode, joinedAfter);
    this.owned.set(id, ref);
    this.members.add(id, ref as unknown as MemberRef);
  }

  /** @internal One that runs already, and goes on when this handle is closed. */
  adopt(id: NodeId, ref: MemberRef): void {
    this.members.add(id, ref);
    this.listenTo(id);
  }

  /**
   * They may have joined by another handle, also in the place of one of that name that has ended. Who leads is not enough to go by:
   * 1. another handle replaces all members, one by one; 2. the last that this one knows is removed, and hears of no leader any more.
   */
  private meet(ids: readonly NodeId[]): void {
    for (const id of ids)
      this.running(id).then(
        (ref) => {
          if (ref !== undefined && this.ending === undefined && ref !== this.members.find(id)) this.adopt(id, ref);
        },
        () => {},
      );
  }

  /** Another handle may have started it, or ended it. */
  private running(id: NodeId): Promise<MemberRef | undefined> {
    return this.parts.system.whereis<MemberRef>(memberName(this.cluster, id));
  }

  private listenTo(id: NodeId): void {
    this.members.ref(id).tell.subscribe(this.parts.listener as never);
  }

  private async stop(id: NodeId): Promise<void> {
    // One that was lost may never have run here.
    const ref = (this.members.find(id) ?? (await this.running(id))) as OwnedRef<unknown> | undefined;
    this.owned.delete(id);
    await ref?.[Symbol.asyncDispose]();
    // Not before. 1. It is forgotten; 2. a follower says that it leads, as it did; 3. it is found, which has not ended yet, and is kept.
    this.members.delete(id);
  }

  /** @internal @returns what watchers threw */
  told(event: RaftEvent): readonly unknown[] {
    const { indication } = event;
    if (indication.kind === 'leader-changed') this.members.heard(indication.leader, indication.term as Term);
    if (indication.kind === 'configuration-changed') this.meet(membersOf(indication.configuration));
    const thrown: unknown[] = [];
    for (const tell of this.watchers) {
      try {
        tell(event);
      } catch (error) {
        thrown.push(error);
      }
    }
    return thrown;
  }

  /** @internal What a member says first; or why it was not started. */
  async started(id: NodeId): Promise<{ readonly status: RaftStatus } | { readonly error: unknown }> {
    const outcome = await this.members.ask(id, { kind: 'status' }, TIMEOUT_DEFAULT);
    if (outcome.kind !== 'replied') return outcome;
    const { reply } = outcome;
    return reply.kind === 'status' ? { status: reply.status } : { error: new Error(`a status, got '${reply.kind}'`) };
  }

  /** @internal Logs where those that were started are not the members: 1. n3 leaves, and n4 joins; 2. a start names those of before. */
  compare(statuses: readonly RaftStatus[]): void {
    const newest = statuses.reduce((one, other) => (other.lastLogIndex > one.lastLogIndex ? other : one));
    const members = membersOf(newest.configuration);
    const missing = members.filter((id) => this.members.find(id) === undefined);
    const idle = this.members.ids.filter((id) => !members.includes(id));
    if (missing.length + idle.length === 0) return;
    (this.parts.listener as unknown as RefOf<typeof RaftListener>).tell.misnamed({ missing, idle });
  }

  private reader(consistency: ReadConsistency): Reader {
    const known = this.readers.get(consistency);
    if (known !== undefined) return known;
    this.members.mustBeOpen();
    const reader = new Reader(this.members, consistency);
    this.readers.set(consistency, reader);
    return reader;
  }

  private async end(): Promise<void> {
    openHandles.get(this.parts.system)?.delete(this);
    this.closing.abort(closed());
    await this.proposer.close(closed());
    for (const reader of this.readers.values()) reader.close(closed());
    listensNoMore(this.parts.listenerId);
    this.nodesUp();
    // Spares get what has gathered, and have as long again to write it: after an end in order any one store should do for `recover`.
    if (this.owned.size > 0 && this.parts.thriftyMilliseconds > 0) await pause(2 * this.parts.thriftyMilliseconds);
    await Promise.all([...this.owned.values(), this.parts.listener].map((ref) => ref[Symbol.asyncDispose]()));
  }
}

/** By system. */
const openHandles = new WeakMap<System, Set<AsyncDisposable>>();

/**
 * Those that end with the system: nobody is left then who could answer. Its promise keeps whoever waits for it, also for a handle
 * that was closed since: so one waits for all, however many come and go.
 */
function handlesOf(system: System): Set<AsyncDisposable> {
  const known = openHandles.get(system);
  if (known !== undefined) return known;
  const handles = new Set<AsyncDisposable>();
  openHandles.set(system, handles);
  void system.whenEnded.then(() => {
    openHandles.delete(system);
    return Promise.allSettled(Array.from(handles, (handle) => handle[Symbol.asyncDispose]()));
  });
  return handles;
}

/** Another handle has had them removed: the leader's configuration lacks them, and their actors are no more. */
function goneFrom(statuses: ReadonlyMap<NodeId, RaftStatus | Error>, leader: NodeId | null): readonly NodeId[] {
  const its = leader === null ? undefined : statuses.get(leader);
  if (its === undefined || its instanceof Error || its.role !== 'leader') return [];
  const members = membersOf(its.configuration);
  return [...statuses].flatMap(([id, status]) =>
    isTroupeError(status, 'TROUPE_DEAD_REF') && !members.includes(id) ? [id] : [],
  );
}

function closed(): Error {
  return raftError(
    'TROUPE_RAFT_CLOSED',
    'Expected a handle that is open, got one that has been closed. Start another.',
  );
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
