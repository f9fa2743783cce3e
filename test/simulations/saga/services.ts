/** The two durable services of the saga simulation: the shared log and the participant. */
import type { NodeId } from '@troupe/protocol';
import {
  type AttemptOutcome,
  applyOnce,
  applyToSharedLog,
  type Barrier,
  compensateOnce,
  createSharedLog,
  type Phase,
  type SagaRecord,
  type SharedLog,
  type SharedLogCommand,
} from '@troupe/saga';

/** The shipped code that the services run. An injected bug replaces one function. */
export interface ServiceCode {
  readonly applyToSharedLog: typeof applyToSharedLog;
  readonly applyOnce: typeof applyOnce;
  readonly compensateOnce: typeof compensateOnce;
}

export const SERVICE_CODE: ServiceCode = { applyToSharedLog, applyOnce, compensateOnce };

/** An action or a compensation, as it reaches the participant. */
export interface Work {
  readonly id: string;
  readonly step: number;
  readonly phase: Phase;
  readonly key: string;
}

/** A command to the log. `call` increases for each sender, which lets the log deduplicate as a Raft session does. */
export interface LogCall {
  readonly call: number;
  readonly command: SharedLogCommand<SagaRecord>;
}

/** One durable change to a node. */
export type Change =
  | { readonly kind: 'boot' }
  | ({ readonly kind: 'log'; readonly from: NodeId; readonly now: number } & LogCall)
  | ({ readonly kind: 'work'; readonly isDeclined: boolean } & Work);

/** The durable state of a node. Each role uses only its own fields. */
export interface Stored {
  /** The number of incarnations of an orchestrator. */
  boots: number;
  readonly log: SharedLog<SagaRecord>;
  readonly sessions: Map<NodeId, { readonly call: number; readonly epoch: number | null }>;
  readonly barrier: Barrier<true>;
  /** For each saga and step, how many times its action has been applied and not undone. */
  readonly effects: Map<string, number[]>;
  /** The outcome of the latest work. */
  outcome: AttemptOutcome | undefined;
}

export function emptyStored(): Stored {
  const log = createSharedLog<SagaRecord>();
  return { boots: 0, log, sessions: new Map(), barrier: new Map(), effects: new Map(), outcome: undefined };
}

export function applyChange(code: ServiceCode, stored: Stored, change: Change): Stored {
  if (change.kind === 'boot') stored.boots++;
  else if (change.kind === 'work') stored.outcome = work(code, stored, change);
  else if (change.call > (stored.sessions.get(change.from)?.call ?? -1)) {
    const epoch = code.applyToSharedLog(stored.log, change.command, change.now);
    stored.sessions.set(change.from, { call: change.call, epoch });
  }
  return stored;
}

function work(
  code: ServiceCode,
  { barrier, effects }: Stored,
  change: Extract<Change, { kind: 'work' }>,
): AttemptOutcome {
  const { id, step, phase, key, isDeclined } = change;
  const counts = effects.get(id) ?? [];
  effects.set(id, counts);
  const add = (amount: number): true => {
    counts[step] = (counts[step] ?? 0) + amount;
    return true;
  };
  if (phase === 'compensation') code.compensateOnce(barrier, key, 0, () => add(-1));
  // A rejection is not remembered, so an earlier attempt that was delayed may still be applied.
  else if ((isDeclined && !barrier.has(key)) || code.applyOnce(barrier, key, 0, () => add(1)) === undefined)
    return { kind: 'rejected', error: { message: 'declined', code: null } };
  return { kind: 'succeeded', result: null };
}
