/** The errors of the shared client. Each protocol supplies its own codes, so Raft's callers see `TROUPE_RAFT_*`. */
import type { ErrorCode, TroupeError } from '@troupe/protocol';
import { createError } from '@troupe/service-kit';

/** A protocol's code for each failure that the shared client reports. */
export interface ClientErrorCodes {
  /** The request timed out and was not applied. */
  readonly noLeader: ErrorCode;
  /** The request was sent, and may or may not have been applied. */
  readonly outcomeUnknown: ErrorCode;
  readonly cancelled: ErrorCode;
  readonly overloaded: ErrorCode;
  readonly diskFailed: ErrorCode;
  readonly commandTooLarge: ErrorCode;
  readonly commandMalformed: ErrorCode;
  readonly resultMalformed: ErrorCode;
  readonly queryFailed: ErrorCode;
  readonly closed: ErrorCode;
  /** The key-value machine rejected a command or query. */
  readonly refused: ErrorCode;
  /** A watch asked for changes that the key-value machine no longer has. */
  readonly compacted: ErrorCode;
}

/**
 * Why an attempt failed without an error. `disk-failed` and `too-many-outstanding` select their own error codes.
 * @internal
 */
export interface FailureReason {
  readonly reason: string;
  readonly detail?: string;
}

/** @internal Builds a client's errors with one protocol's codes. */
export class ClientErrors {
  readonly codes: ClientErrorCodes;

  constructor(codes: ClientErrorCodes) {
    this.codes = codes;
  }

  /** Creates an error of the given kind. */
  create(
    kind: keyof ClientErrorCodes,
    message: string,
    data: Readonly<Record<string, unknown>> = {},
    cause?: unknown,
  ): TroupeError {
    // The command has been applied, and Paxos uses the same code for a query that has failed.
    const errorKind = kind === 'resultMalformed' ? 'outcome-unknown' : undefined;
    return createError(this.codes[kind], message, data, cause, errorKind);
  }

  cancelled(signal: AbortSignal | undefined): TroupeError {
    return this.create('cancelled', 'The request was cancelled by its signal.', {}, signal?.reason);
  }

  closed(): TroupeError {
    return this.create('closed', 'The handle is closed. Start or attach another one.');
  }

  /**
   * Reports a command that was sent but not answered.
   *
   * @param error what ended the wait; undefined for a timeout
   * @param last how the last attempt ended
   */
  outcomeUnknown(error: unknown, last: unknown): TroupeError {
    const why = error instanceof Error ? error.message : `It timed out. ${describeAttempt(last)}`;
    return this.create(
      'outcomeUnknown',
      `The command was sent but not answered. ${why} It may have been applied, or may still be: read on this handle before you repeat it.`,
      { last: describeAttempt(last) },
      error,
    );
  }

  /** Reports a query that is not repeated, because the replicas that received it went down. */
  lostTooOften(losses: number, last: Error): TroupeError {
    const attempt = describeAttempt(last);
    const message = `A member went down in ${losses} attempts of the read. Check whether a query hangs or ends its thread. ${attempt}`;
    return this.create('noLeader', message, { last: attempt }, last);
  }

  /** Reports a request that timed out and had no effect. `last` is how its last attempt ended. */
  timedOut(last: unknown): TroupeError {
    const attempt = describeAttempt(last);
    const data = { last: attempt };
    const reason = reasonIn(last);
    if (reason === 'disk-failed')
      return this.create(
        'diskFailed',
        `The request timed out because the leader's disk rejects writes. ${attempt}`,
        data,
      );
    if (reason === 'too-many-outstanding')
      return this.create(
        'overloaded',
        `The request timed out because too many others were in flight. ${attempt}`,
        data,
      );
    return this.create(
      'noLeader',
      `No leader accepted the request in time, so it had no effect. ${attempt} Check handle.status(): a quorum must be running.`,
      data,
      last instanceof Error ? last : undefined,
    );
  }
}

/** Returns the `reason` of a failed attempt, if it has one. */
export function reasonIn(last: unknown): unknown {
  return (last as Partial<FailureReason> | undefined)?.reason;
}

function describeAttempt(last: unknown): string {
  if (last === undefined) return 'No member has answered yet.';
  if (last instanceof Error) return `The last attempt ended with: ${last.message}`;
  const { reason, detail } = last as Partial<FailureReason>;
  return `The last attempt ended with: ${reason ?? 'an unknown outcome'}${detail === undefined ? '' : ` (${detail})`}.`;
}
