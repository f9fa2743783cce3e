/** The members that a handle knows, who of them leads as far as it has heard, and what became of asking one. */
import type { CoreProtocol, Ref } from '@troupe/actors';
import { isTroupeError, type NodeId, TroupeError } from '@troupe/protocol';
import type { RaftReply, RaftRequest, Term } from '@troupe/raft';
import { raftError } from '../errors.ts';
import type { RaftMember } from '../member.ts';
import { cancelled, type Refused } from './refusals.ts';

export type MemberRef = Ref<CoreProtocol<RaftMember>>;

export type Outcome =
  | { readonly kind: 'replied'; readonly reply: RaftReply }
  /** Nothing was done. */
  | { readonly kind: 'unreached'; readonly error: unknown }
  /** It may have been done, or may yet be. */
  | { readonly kind: 'unknown'; readonly error: unknown };

/** What was asked, or the answer, can't be sent: nor could it be to another member. */
const UNSENDABLE = new Set(['TROUPE_VALUE_REFUSED', 'TROUPE_FRAME_TOO_LARGE']);

export function isUnsendable(error: unknown): error is TroupeError {
  return isTroupeError(error) && UNSENDABLE.has(error.code);
}

/** Of an ask that fails so, no handler has seen the message. */
const UNSEEN = new Set(['TROUPE_MAILBOX_FULL', 'TROUPE_REFUSED', 'TROUPE_DEAD_REF']);

/** A member that is there answers what it need not ask others for much sooner. @units milliseconds */
export const SILENCE_MILLISECONDS = 250;

export class Members {
  private readonly refs = new Map<NodeId, MemberRef>();
  private readonly listeners = new Set<(leader: NodeId) => void>();
  private leaderKnown: NodeId | null = null;
  private term = 0;
  private turn = 0;
  /** Those that are being asked who leads. */
  private readonly asked = new Set<NodeId>();
  /** As far as members have said so: the like of a refusal. */
  whyNobodyLeads: Pick<Refused, 'reason' | 'detail'> | undefined;
  /** Aborted once the handle is closed, with the error that says so. */
  private readonly closing: AbortSignal;

  constructor(closing: AbortSignal = new AbortController().signal) {
    this.closing = closing;
  }

  /** For whoever asks again and again: with the handle, its members may have ended. @throws where that is closed */
  mustBeOpen(): void {
    this.closing.throwIfAborted();
  }

  get isOpen(): boolean {
    return !this.closing.aborted;
  }

  get leader(): NodeId | null {
    return this.leaderKnown;
  }

  get ids(): readonly NodeId[] {
    return [...this.refs.keys()];
  }

  add(id: NodeId, ref: MemberRef): void {
    this.refs.set(id, ref);
  }

  delete(id: NodeId): void {
    this.refs.delete(id);
    if (this.leaderKnown === id) this.leaderKnown = null;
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

  /** Whom to ask for what a leader does: the leader, or one after the other. */
  target(): NodeId {
    if (this.leaderKnown !== null && this.refs.has(this.leaderKnown)) return this.leaderKnown;
    const { ids } = this;
    return ids[this.turn++ % ids.length] as NodeId;
  }

  /** A member says who leads in a term. What is older than what was heard is no news. */
  heard(leader: NodeId | null, term: Term): void {
    if (term < this.term || (term === this.term && leader === null)) return;
    this.term = term;
    this.become(leader);
  }

  /** Has the members say who leads: `leader` is known a moment later, whoever of them hangs. */
  look(): void {
    for (const id of this.ids) {
      if (this.asked.has(id)) continue;
      this.asked.add(id);
      void this.ask(id, { kind: 'status' }, SILENCE_MILLISECONDS).then((outcome) => {
        this.asked.delete(id);
        if (outcome.kind !== 'replied' || outcome.reply.kind !== 'status') return;
        const { leader, term, diskFailure, configuration } = outcome.reply.status;
        this.heard(leader, term);
        if (leader !== null) return;
        const { voters } = configuration;
        const away = voters.filter((voter) => !this.refs.has(voter));
        if (diskFailure !== null) this.whyNobodyLeads = { reason: 'disk-failed', detail: `${id}: ${diskFailure}` };
        else if (2 * away.length >= voters.length && voters.length > 0)
          this.whyNobodyLeads = {
            reason: 'not-leader',
            detail: `a majority of the voters, ${voters.join(', ')}, to run, got too few: this handle knows nothing of ${away.join(', ')}`,
          };
      });
    }
  }

  /**
   * A member that was asked did not do it, and said who leads, itself perhaps; or, with null, it could not be asked. What was
   * heard of another leader in the meantime is newer.
   */
  missed(asked: NodeId, leader: NodeId | null): void {
    if (this.leaderKnown === null || this.leaderKnown === asked) this.become(leader);
  }

  /** @returns what ends that */
  onLeader(listener: (leader: NodeId) => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  async ask(id: NodeId, request: RaftRequest, timeout: number, signal?: AbortSignal): Promise<Outcome> {
    const ref = this.refs.get(id);
    if (ref === undefined) return { kind: 'unreached', error: this.unknown(id) };
    try {
      const options = signal === undefined ? { timeout } : { timeout, signal };
      return { kind: 'replied', reply: await ref.ask.request(request, options) };
    } catch (error) {
      if (signal?.aborted === true) return { kind: 'unknown', error: cancelled(signal) };
      const isUnseen = isTroupeError(error) && UNSEEN.has(error.code);
      return { kind: isUnseen ? 'unreached' : 'unknown', error: reasonOf(error) };
    }
  }

  /** It ends with the handle, too: its members may live on, and take their time. */
  async askWhileOpen(id: NodeId, request: RaftRequest, timeout: number, signal?: AbortSignal): Promise<Outcome> {
    const { closing } = this;
    const ending = signal === undefined ? closing : AbortSignal.any([closing, signal]);
    const outcome = await this.ask(id, request, timeout, ending);
    return closing.aborted && outcome.kind !== 'replied' ? { ...outcome, error: closing.reason } : outcome;
  }

  private unknown(id: NodeId): TroupeError {
    const ids = this.ids.join(', ');
    const message = `Expected a member that this handle runs (${ids}), got '${id}'. Others are started by handle.join, which also adds them.`;
    return raftError('TROUPE_RAFT_MEMBER_UNKNOWN', message, { id });
  }

  private become(leader: NodeId | null): void {
    const isNews = leader !== null && leader !== this.leaderKnown;
    this.leaderKnown = leader;
    if (leader !== null) this.whyNobodyLeads = undefined;
    if (isNews) for (const listener of this.listeners) listener(leader);
  }
}

/** A member that is not started refuses with the code of why. */
export function reasonOf(error: unknown): unknown {
  if (!isTroupeError(error, 'TROUPE_REFUSED') || typeof error.data['code'] !== 'string') return error;
  const { code, ...data } = error.data;
  return new TroupeError(code as `TROUPE_${string}`, error.message, { data, cause: error });
}
