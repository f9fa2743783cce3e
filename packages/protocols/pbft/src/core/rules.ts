/**
 * The decisions on which PBFT's safety and liveness depend. Handlers make them through this table, so that a test can
 * replace one with a known mistake and check that the simulator finds it. Nothing else may replace them.
 */
import type { NodeId } from '@troupe/protocol';
import type { ClientRequest } from './batch.ts';
import type { LogEntry, Vote } from './durable.ts';
import type { MessageKind, RequestMode } from './messages.ts';
import type { GroupSettings } from './options.ts';
import { type SessionTable, verdictOf } from './sessions.ts';
import { isBetweenWatermarks, type PbftState, type Pending } from './state.ts';

/** The timeout stops doubling after this many failed views. */
const DOUBLINGS_MAX = 20;

/** The replaceable decisions of a replica. */
export interface Rules {
  quorum(settings: GroupSettings): number;
  /** Every message about a sequence number must lie between the watermarks. @paper §4.2 */
  isInWindow(state: PbftState, sequence: number, kind: MessageKind): boolean;
  /** The PRE-PREPARE is the primary's vote, so a PREPARE from the primary does not count. @paper §4.2 */
  countsPrepare(sender: NodeId, primary: NodeId): boolean;
  /** A vote counts only for the view and digest that it names. @paper §4.2 */
  matches(vote: Vote, view: number, digest: string): boolean;
  /** An idle primary never waits for a batch to fill. Batches form while earlier ones are in flight. @paper thesis §5.1.4 */
  mayPropose(state: PbftState, batch: readonly Pending[]): boolean;
  /** Whether an ordered request executes. @paper §4.1 */
  executes(sessions: SessionTable, request: ClientRequest): boolean;
  /** Whether a request needs a quorum's endorsement before the primary orders it. */
  needsEndorsement(state: PbftState, client: string): boolean;
  /** The sequence number that must execute before a read is answered. */
  readBarrier(state: PbftState): number;
  /** The factor by which the view-change timeout has grown. @paper §4.5.2 */
  backoff(failedViews: number): number;
  /** The number of other replicas whose wish for a view change makes this replica join. @paper §4.5.2 */
  joinThreshold(settings: GroupSettings): number;
  /** The entry that a VIEW-CHANGE reports in its P set. @paper §4.4 */
  reportedPrepared(entry: LogEntry): Vote | null;
  /** The new primary validates each VIEW-CHANGE alone, so an invalid one cannot spoil its NEW-VIEW. */
  collectsViewChange(isValid: boolean): boolean;
  /** A backup recomputes the O set. @paper §4.4 */
  acceptsOSet(claimed: readonly string[], computed: readonly string[] | undefined): boolean;
  /** Every entry of the O set is pre-prepared, null requests included. @paper §4.4 */
  prePreparesEntry(digest: string): boolean;
  /** Any replica passes the NEW-VIEW on to a replica that missed it. @paper thesis §5.2 */
  relaysNewView(): boolean;
  /** A stalled replica adopts a stable checkpoint that it has not reached, and fetches its state. @paper §4.3 */
  skipsToCheckpoint(isStalled: boolean): boolean;
  /** Transferred data must match the digest that the checkpoint certificate proves. @paper thesis §5.3 */
  acceptsTransferred(digest: string, proven: string | undefined): boolean;
  /** The answer to a query is not part of a checkpoint, because it may depend on more than the replicated state. */
  checkpointsResult(mode: RequestMode): boolean;
  /** A replica keeps a snapshot and the log after it for a peer that is catching up. */
  keepsForLaggingPeers(): boolean;
  /** The primary verifies a client's signature before it orders the request, so that every backup can accept it. */
  ordersSigned(hasValidSignature: boolean): boolean;
  /** The number of replicas that must consent to a change of members. */
  consentsNeeded(settings: GroupSettings): number;
  /** The session table is part of the checkpoint. */
  restoredSessions(checkpointed: SessionTable, current: SessionTable): SessionTable;
}

/** The correct decisions. */
export const RULES: Rules = {
  quorum: ({ quorum }) => quorum,
  isInWindow: isBetweenWatermarks,
  countsPrepare: (sender, primary) => sender !== primary,
  matches: (vote, view, digest) => vote.view === view && vote.digest === digest,
  mayPropose: () => true,
  executes: (sessions, request) => verdictOf(sessions, request) === 'next',
  needsEndorsement: ({ suspects }, client) => suspects.has(client),
  readBarrier: ({ lastPrepared, durable }) => Math.max(lastPrepared, durable.stable.sequence),
  backoff: (failedViews) => 2 ** Math.min(Math.max(failedViews - 1, 0), DOUBLINGS_MAX),
  joinThreshold: ({ faults }) => faults + 1,
  reportedPrepared: ({ prepared }) => prepared,
  collectsViewChange: (isValid) => isValid,
  acceptsOSet: (claimed, computed) =>
    claimed.length === computed?.length && claimed.every((digest, i) => digest === computed[i]),
  prePreparesEntry: () => true,
  relaysNewView: () => true,
  skipsToCheckpoint: (isStalled) => isStalled,
  acceptsTransferred: (digest, proven) => digest === proven,
  checkpointsResult: (mode) => mode !== 'query',
  keepsForLaggingPeers: () => true,
  ordersSigned: (hasValidSignature) => hasValidSignature,
  consentsNeeded: ({ quorum }) => quorum,
  restoredSessions: (checkpointed) => checkpointed,
};
