/** The retry options of durable work: the steps of sagas and workflows, and the messages of queues. */

import { type BackoffOptions, backoffPolicy, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { TroupeError } from '@troupe/protocol';
import type { RetryPolicy } from '@troupe/protocol/internal';

/** How often and how soon a failed attempt is repeated. */
export interface RetryOptions {
  /**
   * The total number of attempts. It may be `Infinity`.
   *
   * @default 3 for an action, 10 for a compensation
   */
  readonly attempts?: number;
  /**
   * The delay between attempts, in milliseconds.
   *
   * @default { min: 100, max: 30_000, factor: 2, jitter: 0.2 }
   */
  readonly backoff?: BackoffOptions;
}

const BACKOFF_DEFAULT = { min: 100, max: 30_000, factor: 2, jitter: 0.2 };

/**
 * Validates the option named `what`, and fills in its defaults.
 *
 * @throws TROUPE_OPTION_INVALID
 */
export function retryPolicy(
  what: string,
  options: RetryOptions,
  timeout: number,
  attemptsDefault: number,
): RetryPolicy {
  mustHaveOnly(what, options, ['attempts', 'backoff']);
  const { attempts = attemptsDefault } = options;
  if (attempts !== Infinity && !(Number.isSafeInteger(attempts) && attempts >= 1))
    throw optionInvalid(`${what}.attempts`, 'a positive integer or Infinity', attempts);
  const backoff = backoffPolicy(options.backoff, BACKOFF_DEFAULT, `${what}.backoff`);
  if (backoff.max === Infinity) throw optionInvalid(`${what}.backoff.max`, 'finite', backoff.max);
  return { timeout: Math.ceil(timeout), attempts, backoff };
}

/**
 * Throw it from an action that has failed permanently and had no effect, such as a declined payment. The action is not
 * retried, and the saga compensates. Thrown from a compensation, it parks the compensation immediately.
 *
 * @example
 * ```ts
 * if (stock < quantity) throw new StepRejection('out of stock');
 * ```
 */
export class StepRejection extends TroupeError {
  constructor(message: string, options?: { readonly cause?: unknown }) {
    super('TROUPE_SAGA_STEP_REJECTED', message, options?.cause === undefined ? undefined : { cause: options.cause });
  }
}
