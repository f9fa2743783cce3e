/**
 * A model of a lock with fencing tokens.
 *
 * If no client saw the token of a grant, it is only known to exceed all earlier tokens. The state therefore stores a
 * lower bound for the last token. If a release or expiry with an unknown outcome may have matched that grant, the
 * holder becomes `perhaps`. The model then accepts anything that a free or a held lock allows, until the next observed
 * grant.
 */
import type { Call } from '../history/history.ts';
import { describeCall, keyOf } from './call.ts';
import { ILLEGAL, type Model } from './model.ts';

/** The state of the `lock` model. */
export interface LockState {
  /**
   * The holder's token, or one of:
   *
   * - `free`: the lock is not held.
   * - `untold`: it is held, but the token is unknown.
   * - `perhaps`: it was held with an unknown token and may have been released since.
   * - `bare`: it is held by a grant without a token.
   */
  readonly holder: number | 'free' | 'untold' | 'perhaps' | 'bare';
  /** A lower bound for the last token granted. */
  readonly leastLast: number;
  /** The highest token that the guarded resource has seen. */
  readonly used: number;
}

const NAMES = ['acquire', 'release', 'expire', 'use'];
const HOLDERS: Readonly<Record<string, string>> = {
  free: 'free',
  bare: 'held',
  untold: 'held with an unknown token',
  perhaps: 'free, or held with an unknown token',
};
const FREE: LockState = { holder: 'free', leastLast: Number.NEGATIVE_INFINITY, used: Number.NEGATIVE_INFINITY };

/**
 * Creates a model of a lock that issues an increasing fencing token with each grant.
 *
 * - `acquire` returns the token, or `false` if the lock was held. A lock without tokens returns null.
 * - `release` takes the token (or null). It returns `false` if that token did not hold the lock, as after a late
 * release.
 * - `expire` takes a token and records that its lease ran out. It frees the lock if that token still holds it.
 * - `use` takes a token and records an access to the guarded resource. The resource returns `false` for a token lower
 * than one it has seen. This is the only operation that stops a holder whose lease has expired.
 */
export function lock(): Model<LockState, Call, unknown> {
  return {
    name: 'lock',
    init: () => FREE,
    step: (state, { f, value }, output) => {
      switch (f) {
        case 'acquire':
          return acquire(state, output);
        case 'use':
          return use(state, value as number, output);
        default:
          return release(state, value as number | null | undefined, f === 'expire' ? undefined : output);
      }
    },
    partition: keyOf,
    isReadOnly: ({ f }, output) => output === false && f !== 'expire',
    fingerprint: ({ holder, leastLast, used }) => `${holder} ${leastLast} ${used}`,
    expects,
    describe: describeCall,
    describeState: ({ holder, leastLast, used }) =>
      `${HOLDERS[holder] ?? `held by ${holder}`}${leastLast > Number.NEGATIVE_INFINITY ? `, last token ${leastLast} or later` : ''}${used > Number.NEGATIVE_INFINITY ? `, ${used} used` : ''}`,
  };
}

function acquire(state: LockState, output: unknown): LockState | typeof ILLEGAL {
  const { holder, leastLast } = state;
  const isFree = holder === 'free';
  if (output === false) return isFree ? ILLEGAL : state;
  if (output === undefined) return isFree ? { ...state, holder: 'untold', leastLast: leastLast + 1 } : state;
  if (!isFree && holder !== 'perhaps') return ILLEGAL;
  if (typeof output !== 'number') return { ...state, holder: 'bare' };
  return output > leastLast ? { ...state, holder: output, leastLast: output } : ILLEGAL;
}

/** Applies a release or expiry. With an unknown output it is always legal, because it may have arrived too late. */
function release(state: LockState, token: number | null | undefined, output: unknown): LockState | typeof ILLEGAL {
  const { holder, leastLast } = state;
  const isUntold = holder === 'untold' || holder === 'perhaps';
  const holds = holder === (token ?? 'bare') || (isUntold && (token ?? leastLast) >= leastLast);
  if (output === false) return holds && !isUntold ? ILLEGAL : state;
  if (!holds) return output === undefined ? state : ILLEGAL;
  if (isUntold && output === undefined && typeof token === 'number') return { ...state, holder: 'perhaps' };
  return { ...state, holder: 'free', leastLast: Math.max(leastLast, token ?? leastLast) };
}

function use(state: LockState, token: number, output: unknown): LockState | typeof ILLEGAL {
  const isStale = token < state.used;
  if (output === false) return isStale ? state : ILLEGAL;
  if (isStale) return output === undefined ? state : ILLEGAL;
  return { ...state, used: token };
}

function expects({ f, value }: Call, output: unknown): string | undefined {
  if (!NAMES.includes(f)) return `f to be one of ${NAMES.join(', ')}`;
  const isToken = Number.isSafeInteger(value);
  if ((f === 'use' || f === 'expire') && !isToken) return `${f} to have an integer token`;
  if (f === 'release' && !isToken && value !== null && value !== undefined) return 'release to have a token or null';
  if (f !== 'acquire' || output === undefined || output === null || output === false) return undefined;
  return Number.isSafeInteger(output) ? undefined : 'acquire to return an integer token, null or false';
}
