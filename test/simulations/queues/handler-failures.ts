/** The values that a handler throws, with what each means for its message and what a dead letter keeps of it. */
import { TroupeError } from '@troupe/protocol';
import { MessageRejection, MessageRetry } from '@troupe/queue';
import type { Run } from '../model/run.ts';

export interface HandlerFailure {
  readonly thrown?: unknown;
  readonly effect: 'attempt' | 'final' | 'deferral' | 'lost call';
  readonly delay?: number;
  /** Some of the enumerable fields of the stored error. Those that are undefined must be absent. */
  readonly stored?: Readonly<Record<string, unknown>>;
}

const CAUSES_MAX = 4;
const TEXT = 'failed on request';

export const lostCall = (): HandlerFailure => ({
  thrown: new TroupeError('TROUPE_ENTITY_OUTCOME_UNKNOWN', TEXT, { cause: new TroupeError('TROUPE_NODE_DOWN', TEXT) }),
  effect: 'lost call',
});

export const outage = (): HandlerFailure => ({
  thrown: new TroupeError('TROUPE_ENTITY_MOVED', TEXT),
  effect: 'deferral',
});

/** Returns an error with a chain of causes, and its stored form. */
function chain(length: number, kept: number): [unknown, unknown] {
  if (length === 0) return ['root', 'root'];
  const [cause, stored] = chain(length - 1, kept - 1);
  const fields = { name: 'RangeError', message: TEXT, code: undefined, status: length };
  return [
    Object.assign(new RangeError(TEXT, { cause }), { status: length }),
    { ...fields, ...((kept > 0 || length === 1) && { cause: stored }) },
  ];
}

function withFields(run: Run, error: Error, code: string | undefined): Pick<HandlerFailure, 'thrown' | 'stored'> {
  const [cause, stored] = chain(run.deal('causes', [0, 1, 4, 6]), CAUSES_MAX - 1);
  const body = '.'.repeat(run.deal('body', [10, 9_000]));
  return {
    thrown: Object.assign(error, { cause, body, copy: body, count: 1n }),
    stored: {
      message: TEXT,
      code,
      cause: stored,
      body,
      copy: body.length < 8_000 ? body : undefined,
      count: undefined,
      stack: undefined,
      errors: undefined,
      kind: (error as TroupeError).kind,
    },
  };
}

export function drawFailure(run: Run): HandlerFailure {
  const delay = run.pick('delay', [0, 700]);
  return run.deal<() => HandlerFailure>('failure', [
    () => ({ effect: 'attempt', ...withFields(run, Object.assign(new Error(TEXT), { code: 7 }), undefined) }),
    () => ({ effect: 'final', ...withFields(run, new MessageRejection(TEXT), 'TROUPE_QUEUE_MESSAGE_REJECTED') }),
    () => ({ effect: 'attempt', thrown: run.pick('value', [null, TEXT]), stored: { 0: undefined } }),
    () => ({ effect: 'attempt', thrown: new MessageRetry(TEXT, { delay }), delay }),
    () => ({ effect: 'deferral', thrown: new MessageRetry(TEXT, { delay, usesAttempt: false }), delay }),
    () => ({ effect: 'deferral', thrown: new TroupeError('TROUPE_REVOKED', TEXT, { data: { handler: 'another' } }) }),
    // The outage of another service uses an attempt, because the queue sets their number.
    () => ({ effect: 'attempt', thrown: new TroupeError('TROUPE_RAFT_NO_LEADER', TEXT) }),
    outage,
    lostCall,
  ])();
}
