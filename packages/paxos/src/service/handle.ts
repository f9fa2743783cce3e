import { optionInvalid } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import {
  answerOf,
  type FollowOptions,
  GroupHandle,
  type Proposer,
  type ProposerOptions,
  pollAnswers,
  type Reader,
  KeyValueStore as SharedKeyValueStore,
} from '@troupe/replication';
import {
  askMember,
  type ClientHost,
  checkRequestOptions,
  type Lifetime,
  memberStatuses,
  type Outcome,
  type RequestOptions,
  watchMembers,
} from '@troupe/service-kit';
import type { KeyValueAnswer, KeyValueCommand, KeyValueQuery, KeyValueResult } from '@troupe/state-machine';
import type { PaxosReply, PaxosRequest, PaxosStatus } from '../index.ts';
import { clientErrors } from './errors.ts';
import type { MemberRef } from './member-storage.ts';
import { PaxosGroup } from './paxos-group.ts';

/** The options of `handle.read`. */
export interface ReadOptions extends RequestOptions {
  /** A stale read is answered by any member, also without a leader. @default 'linearizable' */
  readonly consistency?: 'linearizable' | 'stale';
}

const FOLLOW_MILLISECONDS = 20;
const NOT_FOUND = { kind: 'unreached', error: { reason: 'no member was found' } } as const;

class Members extends PaxosGroup {
  readonly #host: ClientHost;
  readonly refs: Map<NodeId, MemberRef>;

  constructor(host: ClientHost, refs: Map<NodeId, MemberRef>) {
    super(host);
    this.#host = host;
    this.refs = refs;
  }

  get ids(): readonly NodeId[] {
    return [...this.refs.keys()];
  }

  has(id: NodeId): boolean {
    return this.refs.has(id);
  }

  ask(id: NodeId, request: PaxosRequest, timeout: number): Promise<Outcome<PaxosReply>> {
    const ref = this.refs.get(id);
    return ref === undefined ? Promise.resolve(NOT_FOUND) : askMember(this.#host, ref, request, { timeout });
  }

  protected transmit(
    to: NodeId,
    request: PaxosRequest,
    timeout: number,
    done: (outcome: Outcome<PaxosReply>) => void,
  ): void {
    void this.ask(to, request, timeout).then(done);
  }
}

/**
 * A handle to a running Paxos group, returned by `start` and `attach`. It finds the leader, and retries each request
 * until it is answered or times out.
 */
export class PaxosHandle<Command, Query, Result, Answer> extends GroupHandle<PaxosStatus> {
  /** The length of one tick of log time. */
  readonly tickMilliseconds = 1;
  readonly #host: ClientHost;
  readonly #members: Members;
  readonly #proposer: Proposer<PaxosRequest, PaxosReply>;
  readonly #readers: ReadonlyMap<string, Reader<PaxosRequest, PaxosReply>>;

  /** @internal */
  constructor(lifetime: Lifetime, refs: Map<NodeId, MemberRef>, client: ProposerOptions) {
    super(lifetime);
    const { host, name: group } = lifetime;
    const members = new Members(host, refs);
    this.#host = host;
    this.#members = members;
    this.#proposer = members.proposer(client);
    this.#readers = new Map((['linearizable', 'stale'] as const).map((level) => [level, members.reader(level)]));
    lifetime.defer(
      watchMembers<MemberRef>(host, { protocol: 'paxos', group }, (found) => {
        for (const [id, ref] of found) refs.set(id, ref);
      }),
    );
    lifetime.defer(() => {
      const error = clientErrors.closed();
      for (const reader of this.#readers.values()) reader.close(error);
      return lifetime.untilDone((done) => this.#proposer.close(error, done));
    });
  }

  /** The members that this handle has started or found. */
  get nodes(): readonly NodeId[] {
    return this.#members.ids;
  }

  /** The leader, as far as this handle knows. */
  get leader(): NodeId | null {
    return this.#members.leader;
  }

  /**
   * Applies a command exactly once and returns its result. Commands proposed in the same turn share a slot. Their order
   * is guaranteed only if each is awaited before the next.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_PAXOS_UNAVAILABLE, TROUPE_PAXOS_OUTCOME_UNKNOWN, TROUPE_PAXOS_CANCELLED,
   * TROUPE_PAXOS_OVERLOADED, TROUPE_PAXOS_COMMAND_INVALID, TROUPE_PAXOS_MACHINE_FAILED, TROUPE_PAXOS_CLOSED
   */
  propose(command: Command, options?: RequestOptions): Promise<Result> {
    return this.#proposer.propose(command, options) as Promise<Result>;
  }

  /**
   * Queries the machine. By default the read sees every command that completed before the call.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_PAXOS_UNAVAILABLE, TROUPE_PAXOS_CANCELLED, TROUPE_PAXOS_OVERLOADED,
   * TROUPE_PAXOS_MACHINE_FAILED, TROUPE_PAXOS_CLOSED
   */
  async read(query: Query, options: ReadOptions = {}): Promise<Answer> {
    checkRequestOptions('handle.read', options, ['consistency']);
    const reader = this.#readers.get(options.consistency ?? 'linearizable');
    if (reader === undefined) throw optionInvalid('consistency', "'linearizable' or 'stale'", options.consistency);
    return answerOf(await reader.read({ kind: 'ask', query, mayWait: true }, options), clientErrors) as Answer;
  }

  /**
   * Polls a query with linearizable reads, and yields each answer that differs from the previous one. It ends when its
   * signal aborts or the loop exits.
   *
   * @throws (rejects) the errors of `read`
   */
  follow(query: () => Query, options: FollowOptions<Answer> = {}): AsyncGenerator<Answer, void> {
    return pollAnswers(this.#host, FOLLOW_MILLISECONDS, (request) => this.read(query(), request), options);
  }

  /** Returns each member's status, or the error from asking it. */
  status(options: RequestOptions = {}): Promise<ReadonlyMap<NodeId, PaxosStatus | Error>> {
    return memberStatuses(this.#host, this.nodes, options, async (id, timeout) => {
      const outcome = await this.#members.ask(id, { kind: 'status' }, timeout);
      if (outcome.kind !== 'replied') throw outcome.error;
      const { status } = outcome.reply as Extract<PaxosReply, { kind: 'status' }>;
      if (status.role === 'leader') this.#members.reportLeader(id, status.ballot);
      return status;
    });
  }
}

/** A handle to a group that runs the `keyValue()` machine. */
export type KeyValueHandle = PaxosHandle<KeyValueCommand, KeyValueQuery, KeyValueResult, KeyValueAnswer>;

/** A key-value API with ranges, watches and leases on a Paxos group. It has the same methods as Raft's `KeyValueStore`. */
export class KeyValueStore extends SharedKeyValueStore<KeyValueHandle, ReadOptions> {
  /** @throws TROUPE_OPTION_INVALID */
  constructor(handle: KeyValueHandle) {
    super(handle, clientErrors, { consistency: 'stale' });
  }
}
