/**
 * Records the requests and replies of a simulated core as a history for `troupe/check`.
 *
 * An operation begins when its request reaches the node and ends with the reply. An unanswered operation may or may not
 * have taken effect. This interval lies within the one that the client sees, so a history that is linearizable here is
 * also linearizable for clients.
 */
import {
  type Call,
  checkLinearizability,
  type History,
  type HistoryEvent,
  historyOf,
  type Model,
  type Process,
  reportLinearizability,
} from '@troupe/check';
import { type CoreShape, labelOf, type RequestId, TroupeError } from '@troupe/protocol';
import type { Observer, Occurrence } from './index.ts';
import { reportProgress } from './run/pulse.ts';

/** The recorded operations of a run. It is plain data, so both the simulator and the explorer can use it. */
export interface ClientHistory {
  /** Invocations and completions, in order. */
  readonly events: HistoryEvent<Call, unknown>[];
  /** Operations that are still in progress. */
  readonly running: Set<Process>;
}

/** Maps a core's requests and replies to the operations of a history. */
export interface CallsOf<S extends CoreShape> {
  /** Returns the operation for a request, or undefined to leave the request out of the history. */
  readonly call: (request: S['Request']) => Call | undefined;
  /**
   * Returns the outcome for a reply: `ok` with its output, `fail` if it had no effect, or `info` if that is unknown.
   */
  readonly answer: (
    reply: S['Reply'],
  ) => { readonly type: 'ok'; readonly output: unknown } | { readonly type: 'fail' | 'info' };
}

/** The default memory limit for checking one history. */
const CHECK_BYTES = 2 ** 28;

/** Creates an empty history. */
export const newHistory = (): ClientHistory => ({ events: [], running: new Set() });

/** Adds a request or reply to a history, and ignores other occurrences. Call it from a custom observer. */
export function noteCall<S extends CoreShape>(
  { events, running }: ClientHistory,
  occurrence: Occurrence<S>,
  { call, answer }: CallsOf<S>,
): void {
  if (occurrence.kind === 'request') {
    const input = call(occurrence.request);
    if (input === undefined) return;
    const process = processOf(occurrence.id);
    events.push({ type: 'invoke', process, input });
    running.add(process);
  } else if (occurrence.kind === 'reply') {
    const process = processOf(occurrence.id);
    // Record only the first reply, and only for a recorded request.
    if (running.delete(process)) events.push({ ...answer(occurrence.reply), process });
  }
}

/** Creates an observer that records the client history of a simulation. */
export function clientHistory<S extends CoreShape>(calls: CallsOf<S>): Observer<S, ClientHistory> {
  return { init: newHistory, on: (history, occurrence) => noteCall(history, occurrence, calls) };
}

/**
 * Checks a history for linearizability, for use in a `finally` property. If the model has its own input and output
 * types, `call` and `answer` must produce them.
 *
 * @param bytes The memory limit of the check. The default is 256 MiB.
 * @returns `true`, or an explanation of the violation.
 * @throws TROUPE_CHECK_UNDECIDED if the check exceeds the memory limit.
 */
export function isLinearizable<State, Input extends Call, Output>(
  { events }: ClientHistory,
  model: Model<State, Input, Output>,
  bytes?: number,
): true | string {
  return explained(historyOf(events) as History<Input, Output>, model, bytes);
}

/** Like `isLinearizable`, but takes a `History`. */
export function explained<State, Input, Output>(
  history: History<Input, Output>,
  model: Model<State, Input, Output>,
  bytes = CHECK_BYTES,
): true | string {
  // The search reads its clock regularly. It is limited by memory, so that its verdict does not depend on the time.
  const now = (): number => {
    reportProgress();
    return 0;
  };
  const result = checkLinearizability(history, model, { bytes, milliseconds: Infinity, now });
  if (result.verdict === 'ok') return true;
  if (result.verdict === 'illegal') return reportLinearizability(history, model, result).lines.join('\n');
  throw new TroupeError(
    'TROUPE_CHECK_UNDECIDED',
    `Cannot check a history of ${history.operations.length} operations within ${bytes} bytes. Run fewer operations concurrently, or spread them over more keys.`,
  );
}

const processOf = (id: RequestId): Process => (typeof id === 'number' ? id : labelOf(id));
