/** The member actors that a handle knows, and the asks that it sends them. */
import type { CoreProtocol, Ref } from '@troupe/actors';
import { type NodeId, TroupeError } from '@troupe/protocol';
import { askMember, type ClientHost, type Scheduler } from '@troupe/service-kit';
import { membersOf, type RaftRequest, type RaftStatus } from '../../index.ts';
import { raftError } from '../errors.ts';
import type { RaftMember } from '../member.ts';
import { type Outcome, RaftGroup } from './raft-group.ts';

export type MemberRef = Ref<CoreProtocol<RaftMember>>;
export type Statuses = ReadonlyMap<NodeId, RaftStatus | Error>;
export type MembersHost = Scheduler & Pick<ClientHost, 'detached' | 'sleep'>;

const POLL_MILLISECONDS = 10;

/** Returns the statuses of the members that have answered. */
export const answered = (statuses: Statuses): RaftStatus[] =>
  [...statuses.values()].filter((status): status is RaftStatus => !(status instanceof Error));

export class Members extends RaftGroup {
  private readonly host: MembersHost;
  private readonly refs = new Map<NodeId, MemberRef>();
  /** The members in the last status. One that has been down since the handle opened has no ref. */
  private configured: readonly NodeId[] | undefined = undefined;
  /** Whether a member may exist that this handle has not found: in a cluster, or if the handle has only attached. */
  mayMissMembers = false;
  /** Aborts when the handle closes, with TROUPE_RAFT_CLOSED as its reason. */
  private readonly closing: AbortSignal;

  constructor(host: MembersHost, closing: AbortSignal = new AbortController().signal) {
    super(host);
    this.host = host;
    this.closing = closing;
  }

  /** Retry loops call this, because the members may have stopped with the handle. @throws TROUPE_RAFT_CLOSED */
  mustBeOpen(): void {
    this.closing.throwIfAborted();
  }

  get isOpen(): boolean {
    return !this.closing.aborted;
  }

  get ids(): readonly NodeId[] {
    return [...this.refs.keys()];
  }

  has(id: NodeId): boolean {
    return this.refs.has(id);
  }

  add(id: NodeId, ref: MemberRef): void {
    this.refs.set(id, ref);
  }

  delete(id: NodeId): void {
    this.refs.delete(id);
    this.configured = this.configured?.filter((each) => each !== id);
    if (this.leader === id) this.setLeader(null);
  }

  find(id: NodeId): MemberRef | undefined {
    return this.refs.get(id);
  }

  /** @throws TROUPE_RAFT_MEMBER_UNKNOWN */
  ref(id: NodeId): MemberRef {
    const ref = this.find(id);
    if (ref !== undefined) return ref;
    throw this.unknown(id);
  }

  /** Returns the host's time in milliseconds. */
  now(): number {
    return this.host.now();
  }

  /** Waits between two attempts. @throws (rejects) TROUPE_RAFT_CLOSED if the handle's owner ends first */
  async pause(milliseconds = POLL_MILLISECONDS): Promise<void> {
    await this.host.sleep(milliseconds).catch(() => {
      throw this.errors.closed();
    });
  }

  /** Asks one member. Never rejects. */
  async ask(id: NodeId, request: RaftRequest, timeout: number, signal?: AbortSignal): Promise<Outcome> {
    const ref = this.refs.get(id);
    if (ref === undefined) return { kind: 'unreached', error: this.unknown(id) };
    const outcome = await askMember(this.host, ref, request, signal === undefined ? { timeout } : { timeout, signal });
    if (outcome.kind === 'replied' || signal?.aborted !== true) return outcome;
    return { kind: 'unknown', error: this.errors.cancelled(signal) };
  }

  /** Returns a member's status. @throws (rejects) the error of the ask, or the reason why the member did not start */
  async statusOf(id: NodeId, timeout: number): Promise<RaftStatus> {
    const outcome = await this.ask(id, { kind: 'status' }, timeout);
    if (outcome.kind !== 'replied') throw outcome.error;
    const { reply } = outcome;
    if (reply.kind !== 'status') throw new Error(`${id} answered a status request with '${reply.kind}'.`);
    this.reportLeader(reply.status.leader, reply.status.term);
    this.configured = membersOf(reply.status.configuration);
    return reply.status;
  }

  /** Like `ask`, but also ends when the handle closes. The members may outlive the handle. */
  async askWhileOpen(id: NodeId, request: RaftRequest, timeout: number, signal?: AbortSignal): Promise<Outcome> {
    const { closing } = this;
    const ending = signal === undefined ? closing : AbortSignal.any([closing, signal]);
    const outcome = await this.ask(id, request, timeout, ending);
    return closing.aborted && outcome.kind !== 'replied' ? { ...outcome, error: closing.reason } : outcome;
  }

  protected transmit(to: NodeId, request: RaftRequest, timeout: number, done: (outcome: Outcome) => void): void {
    void this.ask(to, request, timeout).then(done);
  }

  /** Returns the members according to the most advanced of these statuses, or to an earlier one if all are errors. */
  configuredBy(statuses: Statuses): readonly NodeId[] {
    const [latest] = answered(statuses).sort(
      (one, other) => other.commitIndex - one.commitIndex || other.term - one.term,
    );
    if (latest !== undefined) return membersOf(latest.configuration);
    return this.configured ?? (this.probedConfiguration === undefined ? [] : membersOf(this.probedConfiguration));
  }

  notFound(id: NodeId): TroupeError {
    const message = `The member '${id}' has not been found. Check its name, start it, or retry when it is reachable.`;
    return new TroupeError('TROUPE_RAFT_MEMBER_UNKNOWN', message, { data: { id }, kind: 'unavailable' });
  }

  private unknown(id: NodeId): TroupeError {
    if (this.configured?.includes(id) ?? this.mayMissMembers) return this.notFound(id);
    const message = `This handle knows no member '${id}'. It knows ${this.ids.join(', ')}. Use handle.join to start and add a new member.`;
    return raftError('TROUPE_RAFT_MEMBER_UNKNOWN', message, { id });
  }
}
