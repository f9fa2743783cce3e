/** The history of a run in the reference, and its errors. */
import type { HistoryEntry } from '@troupe/workflow';
import type { Call, Input } from '../program.ts';

export interface Failure {
  readonly code: string;
  readonly step?: string | undefined;
  /** Whether the error still has its class and fields. */
  readonly isWhole?: boolean;
  readonly cause?: Failure | undefined;
}

export const REJECTED = 'TROUPE_SAGA_STEP_REJECTED';
export const failure = (name: string, step?: string): Failure => ({ code: `TROUPE_WORKFLOW_${name}`, step });
export const reduced = (error: Failure): Failure => ({
  ...error,
  isWhole: false,
  cause: error.cause && reduced(error.cause),
});

/** Whether an error fails a run under `parkOnError` too. */
export const isExpected = ({ code }: Failure): boolean =>
  code === REJECTED || /WORKFLOW_(EVENT_TIMEOUT|FAILED|CANCELLED|TERMINATED)/.test(code);

/** Predicts the interpreter's `errorText`. */
export const failureText = (error: Failure): string =>
  [error, error.cause].flatMap((each) => (each ? [each.code + (each.isWhole ? '!' : '')] : [])).join(' < ');

export const storedText = (error: { code?: unknown; step?: string | undefined } | undefined): string | undefined =>
  error && `${error.code} at ${error.step}`;

export interface Outcome {
  readonly type: 'outcome';
  /** The position of the call. Its compensation has the bitwise complement. */
  readonly index: number;
  readonly value?: string | undefined;
  readonly error?: Failure | undefined;
  readonly attempts?: number;
  readonly isAbandoned?: boolean;
  readonly hasNoEffect?: boolean;
  readonly isUnstorable?: boolean;
}

export interface SentEvent {
  readonly type: 'event';
  readonly name: string;
  readonly value: string;
  readonly begin?: Input | undefined;
}

export interface RecordedCall extends Pick<Call, 'kind' | 'name' | 'variable'> {
  readonly childId: string | undefined;
  readonly hasUndo: boolean;
}

export interface Decisions {
  readonly time: number;
  readonly calls: RecordedCall[];
  readonly versions: Map<string, number>;
  /** The new status of sleeps and waits, and the steps and children that have lost a race. */
  readonly changes: Map<number, 'completed' | 'abandoned' | 'pending' | 'aborted'>;
}

export interface Turn {
  readonly at: number;
  readonly input:
    | { readonly type: 'start'; readonly input: Input }
    | { readonly type: 'compensation'; readonly index: number; readonly name: string }
    | SentEvent
    | Outcome;
  decisions?: Decisions;
  /** Set for the failure of a step that a retry has annulled. */
  isVoid?: boolean;
}

export interface Entry extends Partial<Omit<Outcome, 'type'> & Omit<RecordedCall, 'kind'>> {
  readonly kind: HistoryEntry['kind'];
  readonly name: string;
  readonly startedAt: number;
  status: HistoryEntry['status'];
  endedAt?: number;
}

export function historyOf(turns: readonly Turn[]): Entry[] {
  const entries: Entry[] = [];
  const calls: Entry[] = [];
  for (const { at, input, decisions } of turns.filter(({ isVoid }) => !isVoid)) {
    const done = { status: 'completed', startedAt: at, endedAt: at } as const;
    if (input.type === 'start') entries.push({ kind: 'start', name: '', value: `${input.input.program}`, ...done });
    else if (input.type === 'event') entries.push({ kind: 'event', ...input, ...done });
    else if (input.type === 'compensation')
      entries.push({ kind: input.type, ...input, status: 'pending', startedAt: at });
    else end((calls[input.index] ?? entries.findLast(({ index }) => index === input.index)) as Entry, input, at);
    for (const [name, version] of decisions?.versions ?? [])
      entries.push({ kind: 'version', name, value: `${version}`, ...done });
    for (const call of decisions?.calls ?? []) {
      const entry: Entry = {
        ...call,
        index: calls.length,
        status: 'pending',
        startedAt: at,
        ...(call.kind === 'random' && { ...done, value: 'true' }),
      };
      calls.push(entry);
      entries.push(entry);
    }
    for (const [index, status] of decisions?.changes ?? [])
      if (status !== 'aborted')
        Object.assign(calls[index] as Entry, { status }, status === 'completed' && { endedAt: at });
  }
  return entries;
}

function end(entry: Entry, outcome: Outcome, endedAt: number): void {
  const status = outcome.error ? 'failed' : outcome.isAbandoned ? 'abandoned' : 'completed';
  if (entry.status === 'pending') Object.assign(entry, outcome, { status, endedAt });
}
