import { type ErrorCode, type ErrorDetails, TroupeError } from '@troupe/protocol';

/** The error codes of `troupe/compose`, each with its meaning and remedy. */
export const COMPOSE_ERRORS = {
  TROUPE_PROTOCOL_HANDLER_FAILED:
    'A handler of a table or a protocol threw. The kind is `outcome-unknown` if the call may have changed a state, and otherwise `failed`. Fix the handler, or throw a `Refusal` before any change to reject a call.',
  TROUPE_PROTOCOL_TIMEOUT:
    'Too few members answered a call or a request in time. It may have taken effect. Check that the members are up, or raise `timeout`.',
  TROUPE_PROTOCOL_NO_QUORUM:
    'Too many replies to a call failed its `where`, or differed in `same`. The call may have taken effect. Catch the error in the generator, and start another round. The option `onRejected` of the call receives those replies.',
  TROUPE_PROTOCOL_OUTCOME_UNKNOWN:
    'A generator of a protocol threw `OutcomeUnknown`, as after a change of leader. The call may have taken effect, or may still do so. Repeat it only if it is idempotent.',
  TROUPE_PROTOCOL_NONDETERMINISTIC:
    'A generator of a protocol acted differently when it was replayed with the same answers. Use only its arguments, and take time and randomness from its context.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const composeError = (code: keyof typeof COMPOSE_ERRORS, message: string, details: ErrorDetails): TroupeError =>
  new TroupeError(code, message, details);

/**
 * Tells the caller of a protocol's generator that its call may or may not have taken effect. A `Refusal` would promise
 * that it had none. Unlike other errors, it does not count as a defect in health or in a simulation.
 *
 * @example
 * ```ts
 * if (view !== entry.view) throw new OutcomeUnknown('The view has changed.', { view });
 * ```
 */
export class OutcomeUnknown extends TroupeError {
  override readonly name = 'OutcomeUnknown';

  /** @param data the error's data, for the caller */
  constructor(message: string, data?: Readonly<Record<string, unknown>>) {
    super('TROUPE_PROTOCOL_OUTCOME_UNKNOWN', message, { kind: 'outcome-unknown', ...(data && { data }) });
  }
}
