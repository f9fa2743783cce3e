/**
 * Keeps a call with the user who made it. It is sent with the headers that it was made with. It takes other credentials
 * if the gateway can compare their user with its own, or if the application has returned them as their renewal.
 *
 * Programs may also refresh credentials in the background, which can look like a change of user. So the last attempt of
 * a rejected call has the current headers, and the client logs that hazard.
 */

import type { Transport } from './transport.ts';

/** These headers differ for each request, and name no user. */
const TRACING = /(trace(parent|state|-?id|-context)?|baggage|request-id|correlation-id)$/;
const TOKENS = ['authorization', 'cookie'];
/** The sets of headers and of tokens that are remembered. The oldest is forgotten first. */
const KNOWN_MAX = 1_000;

const UNVERIFIED =
  "A rejected call is retried with headers that changed without isRejected, and may be another user's. Renew tokens when the headers function gets isRejected, and create a new client when the user or the account changes.";

const identities = new WeakMap<Headers, string>();

export function identityOf(headers: Headers): string {
  const identity = identities.get(headers) ?? JSON.stringify([...headers].filter(([name]) => !TRACING.test(name)));
  identities.set(headers, identity);
  return identity;
}

export const areSame = (one: Headers, other: Headers): boolean => identityOf(one) === identityOf(other);

export const haveSameTokens = (one: Headers, other: Headers): boolean =>
  TOKENS.every((name) => one.get(name) === other.get(name));

/** Without a standard token, any header may be the credential. */
export const credentialsOf = (headers: Headers): string =>
  TOKENS.some((name) => headers.has(name)) ? TOKENS.map((name) => headers.get(name)).join('\n') : identityOf(headers);

/** Returns a call's headers with some values from `source`. The others stay, because they may select an account. */
export const replacing = (own: Headers, source: Headers, names: readonly string[] = TOKENS): Headers =>
  new Headers([
    ...[...own].filter(([name]) => !names.includes(name)),
    ...[...source].filter(([name]) => names.includes(name)),
  ]);

const differences = (one: Headers, other: Headers): string[] =>
  [...one.keys(), ...other.keys()].filter((name) => one.get(name) !== other.get(name));

export interface Renewal {
  readonly current: Headers;
  /** Whether the application was asked to renew. It is not if it had already replaced the rejected tokens. */
  readonly isRenewed: boolean;
  /** Returns the headers for a call's next attempts. */
  attemptsFor(own: Headers): Headers[];
}

interface Known {
  user?: string;
  /** The headers that the renewal of these credentials has changed. */
  renewed?: readonly string[];
}

export class Users {
  /** Credentials that were never accepted share their record with their renewal. */
  readonly #known = new Map<string, Known>();

  readonly #unverified = new WeakSet<Headers>();

  warnIfUnverified(headers: Headers): void {
    if (this.#unverified.delete(headers)) console.warn(`Troupe: ${UNVERIFIED}`);
  }

  remember(headers: Headers, user: string): void {
    for (const key of [identityOf(headers), credentialsOf(headers)]) this.#recordOf(key).user = user;
  }

  /** Returns the user that the gateway has last reported for these headers. */
  recall(headers: Headers): string | undefined {
    return this.#known.get(identityOf(headers))?.user;
  }

  /** Like `recall`, but it is enough that the tokens are known. */
  ownerOf(headers: Headers): string | undefined {
    return this.recall(headers) ?? this.#known.get(credentialsOf(headers))?.user;
  }

  /** Compares the headers before and after a renewal, to tell it from a change of user. @throws (rejects) a failure */
  async renew(transport: Transport, rejected: Headers, hasCalls: boolean): Promise<Renewal> {
    const [before, again] = await Promise.all([transport.headers(false), transport.headers(false)]);
    const nonces = differences(before, again).filter((name) => !TOKENS.includes(name));
    const isRenewed = !hasCalls || haveSameTokens(rejected, before) || !haveSameTokens(before, again);
    const current = isRenewed ? await transport.headers(true) : again;
    const record = this.#recordOf(credentialsOf(before));
    if (record.user === undefined) this.#recordOf(credentialsOf(current), record);
    const changed = differences(before, current);
    if (changed.length > 0) record.renewed = changed;
    const attemptsFor = (own: Headers): Headers[] => {
      const known = this.#known.get(credentialsOf(replacing(own, before, nonces)));
      // New tokens are tried alone first, because the user may have selected another account during the renewal.
      const tokens = replacing(own, current);
      const all = replacing(tokens, current, [...changed, ...(known?.renewed ?? [])]);
      const attempts = areSame(tokens, all) ? [tokens] : [tokens, all];
      if (known !== record && this.ownerOf(own) === undefined)
        for (const each of attempts) if (!areSame(each, own)) this.#unverified.add(each);
      if (areSame(all, current)) return attempts;
      const last = new Headers(current);
      this.#unverified.add(last);
      return [...attempts, last];
    };
    return { current, isRenewed, attemptsFor };
  }

  #recordOf(key: string, initial = {}): Known {
    const known = this.#known;
    const record = known.get(key) ?? initial;
    if (known.set(key, record).size > KNOWN_MAX) known.delete(known.keys().next().value as string);
    return record;
  }
}
