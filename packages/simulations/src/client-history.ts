/**
 * What clients asked of a simulated core and what they were told, as a history that `troupe/check` judges. Each request is
 * an operation: it begins when it reaches its node and ends with the reply; one that is never answered may have happened.
 * That is no longer than its client sees it run, so what is linearizable here was so for clients.
 *
 * It is a history variable, of plain data: an observer by itself, or a part of one's own by `noteCall`. Runs and the
 * explorer know it alike.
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
import type { Observer, Occurrence } from '@troupe/sim';

export interface ClientHistory {
  readonly events: HistoryEvent<Call, unknown>[];
  /** Operations that have begun and not ended. */
  readonly running: Set<Process>;
}

export interface CallsOf<S extends CoreShape> {
  /** The operation that a request asks for; undefined for what is none. */
  readonly call: (request: S['Request']) => Call | undefined;
  /** What its client learns: it happened, and this came of it; it did not happen, for certain; or nobody knows. */
  readonly answer: (
    reply: S['Reply'],
  ) => { readonly type: 'ok'; readonly output: unknown } | { readonly type: 'fail' | 'info' };
}

/** Bytes that the judgement of one history may take. */
const JUDGE_BYTES = 2 ** 28;

export const newHistory = (): ClientHistory => ({ events: [], running: new Set() });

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
    // Only the first answer counts; what is no operation has none.
    if (running.delete(process)) events.push({ ...answer(occurrence.reply), process });
  }
}

export function clientHistory<S extends CoreShape>(calls: CallsOf<S>): Observer<S, ClientHistory> {
  return { init: newHistory, on: (history, occurrence) => noteCall(history, occurrence, calls) };
}

/**
 * For `finally`: true, or what no order of the operations explains. A model may have types of its own for inputs and outputs:
 * `call` and `answer` are to give these.
 *
 * @throws TROUPE_CHECK_UNDECIDED where `bytes` were not enough to tell
 */
export function isLinearizable<State, Input extends Call, Output>(
  { events }: ClientHistory,
  model: Model<State, Input, Output>,
  bytes?: number,
): true | string {
  return explained(historyOf(events) as History<Input, Output>, model, bytes);
}

/** The same of a history that is one already. */
export function explained<State, Input, Output>(
  history: History<Input, Output>,
  model: Model<State, Input, Output>,
  bytes = JUDGE_BYTES,
): true | string {
  const result = checkLinearizability(history, model, { bytes });
  if (result.verdict === 'ok') return true;
  if (result.verdict === 'illegal') return reportLinearizability(history, model, result).lines.join('\n');
  throw new TroupeError(
    'TROUPE_CHECK_UNDECIDED',
    `Expected a history that ${bytes} bytes are enough to judge, got one of ${history.operations.length} operations. Let fewer of them run at once, or on more keys.`,
  );
}

const processOf = (id: RequestId): Process => (typeof id === 'number' ? id : labelOf(id));
