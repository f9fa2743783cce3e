/** The coordinators' log, as a state machine that Raft can replicate. */
import { type NodeId, type RequestId, type Ticks, TroupeError } from '@troupe/protocol';
import { plainFromBytes, plainToBytes, type StateMachine } from '@troupe/state-machine';
import type { Decision } from '../messages.ts';
import type { TransactionId } from './horizon.ts';
import type { CommitProtocol } from './messages.ts';

/** A transaction that some participant has not acknowledged yet. */
export interface OpenTransaction {
  readonly id: TransactionId;
  readonly protocol: CommitProtocol;
  readonly participants: readonly NodeId[];
  /** How long its coordinator waits for votes. */
  readonly timeoutTicks: Ticks;
  /** Null until the transaction is decided. */
  readonly decision: Decision | null;
}

/** A command of `decisionLog`. */
export type DecisionCommand =
  /** Assigns an id. The result repeats `token`. */
  | ({ readonly kind: 'begin'; readonly token: RequestId } & Omit<OpenTransaction, 'id' | 'decision'>)
  /** Records a decision, unless there is one already. */
  | { readonly kind: 'decide'; readonly id: TransactionId; readonly decision: Decision }
  /** Records that all participants have acknowledged the decision. */
  | { readonly kind: 'finish'; readonly id: TransactionId };

/** The result of a `DecisionCommand`. */
export type DecisionResult =
  /** `id` is null if too many transactions are open. */
  | { readonly kind: 'begun'; readonly token: RequestId; readonly id: TransactionId | null }
  /** `decision` is null if the transaction finished so long ago that it is forgotten. */
  | { readonly kind: 'decided'; readonly id: TransactionId; readonly decision: Decision | null }
  | { readonly kind: 'finished' };

/** A query of `decisionLog`. */
export type DecisionQuery = { readonly kind: 'scan' } | { readonly kind: 'outcome'; readonly id: TransactionId };

/** The answer to a `DecisionQuery`. */
export type DecisionAnswer =
  | { readonly kind: 'scanned'; readonly next: TransactionId; readonly open: readonly OpenTransaction[] }
  | { readonly kind: 'outcome'; readonly outcome: Decision | 'undecided' | 'unknown' };

/** The state of `decisionLog`. */
export interface DecisionLogState {
  next: TransactionId;
  readonly open: Map<TransactionId, OpenTransaction>;
  /** The decisions of the latest finished transactions. */
  readonly recent: Map<TransactionId, Decision>;
}

const FORMAT = 'decision log 1';
const OPEN_MAX = 65_536;
const RECENT_MAX = 65_536;

/**
 * The log that coordinators share. The first decision for a transaction is final. That fences a coordinator that was
 * paused while another one recovered its transactions: it proposes its own decision and gets the recorded one back.
 */
export const decisionLog: StateMachine<
  DecisionLogState,
  DecisionCommand,
  DecisionQuery,
  DecisionResult,
  DecisionAnswer
> = {
  version: FORMAT,
  create: () => ({ next: 1, open: new Map(), recent: new Map() }),
  apply(state, command) {
    const { open, recent } = state;
    if (command.kind === 'begin') {
      const { token, protocol, participants, timeoutTicks } = command;
      if (open.size >= OPEN_MAX) return { kind: 'begun', token, id: null };
      const id = state.next++;
      open.set(id, { id, protocol, participants, timeoutTicks, decision: null });
      recent.delete(id - RECENT_MAX);
      return { kind: 'begun', token, id };
    }
    const { id } = command;
    const transaction = open.get(id);
    if (command.kind === 'decide') {
      if (transaction?.decision === null) open.set(id, { ...transaction, decision: command.decision });
      return { kind: 'decided', id, decision: open.get(id)?.decision ?? recent.get(id) ?? null };
    }
    if (transaction?.decision != null) {
      open.delete(id);
      if (id >= state.next - RECENT_MAX) recent.set(id, transaction.decision);
    }
    return { kind: 'finished' };
  },
  query({ next, open, recent }, query) {
    if (query.kind === 'scan') return { kind: 'scanned', next, open: [...open.values()] };
    const decision = open.get(query.id)?.decision;
    return {
      kind: 'outcome',
      outcome: decision === null ? 'undecided' : (decision ?? recent.get(query.id) ?? 'unknown'),
    };
  },
  snapshot: ({ next, open, recent }) => plainToBytes([FORMAT, next, [...open], [...recent]]),
  restore(data) {
    const [format, next, open, recent] = plainFromBytes(data) as [string, number, [], []];
    if (format !== FORMAT)
      throw new TroupeError(
        'TROUPE_RAFT_SNAPSHOT_MALFORMED',
        `Cannot restore the decision log: its format is '${format}', and this release reads '${FORMAT}'.`,
      );
    return { next, open: new Map(open), recent: new Map(recent) };
  },
  raiseCounters(state, margin, raise = (counter) => counter + margin) {
    state.next = raise(state.next);
  },
};
