/**
 * A handle to a running cluster. Requests go to whoever leads, and go again until they are answered or their time is over;
 * commands are applied once, whatever happens on the way. It ends what it has started.
 */
import { optionInvalid, type Subscription } from '@troupe/actors';
import { isTroupeError, type NodeId, nodeId } from '@troupe/protocol';
import {
  type Configuration,
  type LogIndex,
  type MembershipChange,
  membersOf,
  type RaftReply,
  type RaftRequest,
  type RaftStatus,
  type ReadConsistency,
  type Term,
} from '@troupe/raft';
import {
  answerOf,
  BackupFile,
  type Cancel,
  checkRequestOptions,
  type FollowOptions,
  type RequestOptions,
  type Scheduler,
  TIMEOUT_DEFAULT,
} from '@troupe/replication';
import { BACKUP_FORMAT } from './backup.ts';
import { AdminRequests } from './client/admin-requests.ts';
import { copyFrom } from './client/backup-source.ts';
import { follow } from './client/follow-query.ts';
import { handlesByListener, type RaftEvent } from './client/listener.ts';
import { Members } from './client/members.ts';
import type { RaftProposer, RaftReader } from './client/raft-group.ts';
import { clientErrors } from './client/rejections.ts';
import { type ChangeOptions, type JoinOptions, Membership } from './membership.ts';
import { type Cluster, Roster } from './roster.ts';

const STATUS_MILLISECONDS = 1_000;
const CONSISTENCIES: readonly ReadConsistency[] = ['read-index', 'lease', 'stale'];

export interface ReadOptions extends RequestOptions {
  /** Default `read-index`. */
  readonly consistency?: ReadConsistency;
  /** Who is to answer a stale read. Default: any. */
  readonly node?: string;
}

export class RaftHandle<Command, Query, Result, Answer> implements AsyncDisposable {
  readonly cluster: string;
  private readonly parts: Cluster;
  private readonly closing = new AbortController();
  private readonly members: Members;
  /** @internal */
  readonly roster: Roster;
  private readonly membership: Membership;
  private readonly proposer: RaftProposer;
  private readonly admin: AdminRequests;
  private readonly readers = new Map<ReadConsistency, RaftReader>();
  private readonly watchers = new Set<(event: RaftEvent) => void>();
  private readonly closeListeners = new Set<() => void>();
  private readonly stopWatchingHost: Cancel | undefined;
  private ending: Promise<void> | undefined;

  /** @internal */
  constructor(parts: Cluster) {
    this.parts = parts;
    this.cluster = parts.name;
    this.members = new Members(parts.host, this.closing.signal);
    this.admin = new AdminRequests(this.members);
    this.proposer = this.members.proposer(parts);
    this.roster = new Roster(parts, this.members);
    this.membership = new Membership(this.roster, this.members, this.admin);
    handlesByListener.set(parts.listener, (event) => this.deliver(event));
    this.stopWatchingHost = parts.host.onEnd(() => void this.close().catch(() => {}));
  }

  /** @internal The clock and timers of the system that the handle runs in. */
  get scheduler(): Scheduler {
    return this.parts.host;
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
   * TROUPE_VALUE_REFUSED, TROUPE_FRAME_TOO_LARGE of an answer that can't be sent; with `node`, what became of asking that one:
   * TROUPE_ASK_TIMEOUT, TROUPE_NODE_DOWN, TROUPE_DEAD_REF, TROUPE_RAFT_ROLE
   */
  async read(query: Query, options: ReadOptions = {}): Promise<Answer> {
    checkRequestOptions('handle.read', options, ['consistency', 'node']);
    const { consistency = 'read-index', node } = options;
    if (!CONSISTENCIES.includes(consistency))
      throw optionInvalid('consistency', `one of ${CONSISTENCIES.join(', ')}`, consistency);
    const question = { kind: 'ask', query, mayWait: node === undefined } as const;
    if (node !== undefined) {
      const request: RaftRequest = { kind: 'read', queries: [question], consistency };
      const reply = await this.admin.one(nodeId(node), request, options);
      return answerOf((reply as Extract<RaftReply, { kind: 'read' }>).answers[0] as never, clientErrors) as Answer;
    }
    return answerOf(await this.reader(consistency).read(question, options), clientErrors) as Answer;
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
      onClose: (listener: () => void) => this.onClose(listener),
    };
    return follow(followed, query, (answer) => answerOf(answer, clientErrors) as Answer, options);
  }

  /** What each member says of itself; of one that can't be asked, the error. One that has left, and ended, is none any more. */
  async status(): Promise<ReadonlyMap<NodeId, RaftStatus | Error>> {
    const refs = new Map(this.members.ids.map((id) => [id, this.members.find(id)]));
    const all = [...refs.keys()].map(async (id): Promise<[NodeId, RaftStatus | Error]> => {
      const outcome = await this.members.ask(id, { kind: 'status' }, STATUS_MILLISECONDS);
      if (outcome.kind !== 'replied') return [id, asError(outcome.error)];
      const { reply } = outcome;
      if (reply.kind !== 'status') return [id, new Error(`Expected a status, got '${reply.kind}'.`)];
      this.members.reportLeader(reply.status.leader, reply.status.term);
      return [id, reply.status];
    });
    const statuses = new Map(await Promise.all(all));
    for (const id of goneFrom(statuses, this.leader)) {
      statuses.delete(id);
      // It may have come again meanwhile.
      if (this.members.find(id) === refs.get(id)) this.roster.forget(id);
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
    return await this.membership.change(change, options, false);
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
    const { leader, term } = (await this.admin.leader(request, { ...options, repeats: to !== null })) as Extract<
      RaftReply,
      { kind: 'leadership-transferred' }
    >;
    this.members.reportLeader(leader, term);
    return leader;
  }

  /**
   * Has a member take a log snapshot, and drop the entries before it: of all that is committed, where it hears of a leader within
   * half of the time. It fails where the member does not catch up with that one.
   *
   * @returns up to where
   */
  async takeSnapshot(node: string, options: RequestOptions = {}): Promise<LogIndex> {
    checkRequestOptions('handle.takeSnapshot', options);
    const { timeout = TIMEOUT_DEFAULT } = options;
    const deadline = this.members.now() + timeout;
    // One that has just come back has applied nothing of its log yet; when it can answer a read, it has.
    const hasApplied: RaftRequest = { kind: 'read', queries: [], consistency: 'read-index' };
    const read = await this.admin.one(nodeId(node), hasApplied, options, timeout / 2).catch((error: unknown) => {
      // A witness answers no read, and has no machine to be behind.
      if (!isTroupeError(error, 'TROUPE_RAFT_NO_LEADER') && !isTroupeError(error, 'TROUPE_RAFT_ROLE')) throw error;
    });
    const take = async (): Promise<LogIndex> => {
      const left = Math.max(0, deadline - this.members.now());
      const reply = await this.admin.one(nodeId(node), { kind: 'take-snapshot' }, { ...options, timeout: left });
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
    return await this.membership.join(member, options);
  }

  /**
   * Has a member removed, after other changes of membership, and then ends its actor. Its store stays where it is. One that is
   * no member any more and still runs, as after TROUPE_RAFT_OUTCOME_UNKNOWN, is ended too.
   *
   * @throws (rejects) as `changeMembership`
   */
  async remove(member: string, options: RequestOptions = {}): Promise<Configuration> {
    checkRequestOptions('handle.remove', options);
    return await this.membership.remove(nodeId(member), options);
  }

  /**
   * Writes all that the machine holds, sessions too, into a new file: see `restore`. Whatever was answered before the call is in
   * it. A follower copies it where there is one, so that the leader goes on.
   *
   * @returns the index of the last command in it
   * @throws (rejects) as `read`; TROUPE_ASK_TIMEOUT where the follower takes longer than `timeout`; TROUPE_RAFT_BACKUP_FAILED where
   * the file can't be made or written: then there is none
   */
  async backup(file: string, options: RequestOptions = {}): Promise<LogIndex> {
    checkRequestOptions('handle.backup', options);
    this.members.mustBeOpen();
    await using written = await BackupFile.create(BACKUP_FORMAT, file);
    const { index, time, data } = await copyFrom(this.members, this.reader('read-index'), await this.status(), options);
    const { name: cluster, machineVersion: machine } = this.parts;
    await written.write({ cluster, machine, index, time, data: new Uint8Array(data) });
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

  /** @internal Calls `listener` when the handle begins to close, or immediately if it has. */
  onClose(listener: () => void): Disposable {
    if (this.members.isOpen) this.closeListeners.add(listener);
    else listener();
    return { [Symbol.dispose]: () => void this.closeListeners.delete(listener) };
  }

  /** @internal Passes a member's event to the watchers, and returns the errors that they threw. */
  deliver(event: RaftEvent): readonly unknown[] {
    const { indication } = event;
    if (indication.kind === 'leader-changed') this.members.reportLeader(indication.leader, indication.term as Term);
    if (indication.kind === 'configuration-changed') this.roster.discover(membersOf(indication.configuration));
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
  async firstStatus(id: NodeId): Promise<{ readonly status: RaftStatus } | { readonly error: unknown }> {
    const outcome = await this.members.ask(id, { kind: 'status' }, TIMEOUT_DEFAULT);
    if (outcome.kind !== 'replied') return outcome;
    const { reply } = outcome;
    return reply.kind === 'status' ? { status: reply.status } : { error: new Error(`a status, got '${reply.kind}'`) };
  }

  /** @internal Logs where those that were started are not the members: 1. n3 leaves, and n4 joins; 2. a start names those of before. */
  warnIfMisnamed(statuses: readonly RaftStatus[]): void {
    const newest = statuses.reduce((one, other) => (other.lastLogIndex > one.lastLogIndex ? other : one));
    const members = membersOf(newest.configuration);
    const missing = members.filter((id) => this.members.find(id) === undefined);
    const idle = this.members.ids.filter((id) => !members.includes(id));
    if (missing.length + idle.length === 0) return;
    this.parts.listener.tell.misnamed({ missing, idle });
  }

  private reader(consistency: ReadConsistency): RaftReader {
    const known = this.readers.get(consistency);
    if (known !== undefined) return known;
    this.members.mustBeOpen();
    const reader = this.members.reader(consistency);
    this.readers.set(consistency, reader);
    return reader;
  }

  private async end(): Promise<void> {
    const { host, listener } = this.parts;
    const error = clientErrors.closed();
    this.stopWatchingHost?.();
    this.closing.abort(error);
    for (const notify of this.closeListeners) notify();
    for (const reader of this.readers.values()) reader.close(error);
    await new Promise<void>((resolve) => {
      // Once the owner has ended no timer fires, so the attempt to close the session could never time out.
      const removeListener = host.onEnd(resolve);
      this.proposer.close(error, () => {
        removeListener();
        resolve();
      });
    });
    handlesByListener.delete(listener);
    await this.roster.end();
  }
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

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
