/**
 * Keeps a call with the user who made it. It is sent with the headers that it was made with. A retry may need renewed
 * headers, so it names its user, and the gateway rejects it if they are another's.
 */

import type { Message } from '../contract.ts';
import { randomId, type Transport, unreachable } from './transport.ts';

/** These headers differ for each request, and name no user. */
const TRACING = /trace|baggage|request-id|correlation-id/;
const TOKENS = ['authorization', 'cookie'];
/** The users of this many sets of headers are remembered. The oldest is forgotten first. */
const KNOWN_MAX = 32;
const EMPTY_FRAME = { serial: 1, received: 0, operations: [], closed: [], paused: [] };

const identities = new WeakMap<Headers, string>();

export function identityOf(headers: Headers): string {
  const identity = identities.get(headers) ?? JSON.stringify([...headers].filter(([name]) => !TRACING.test(name)));
  identities.set(headers, identity);
  return identity;
}

export const areSame = (one: Headers, other: Headers): boolean => identityOf(one) === identityOf(other);

export const haveSameTokens = (one: Headers, other: Headers): boolean =>
  TOKENS.every((name) => one.get(name) === other.get(name));

/** Returns a call's headers with the current tokens. The others stay, because they may select an account. */
export function withTokens(own: Headers, current: Headers): Headers {
  const headers = new Headers([...own].filter(([name]) => !TOKENS.includes(name)));
  for (const [name, value] of current) if (TOKENS.includes(name)) headers.set(name, value);
  return headers;
}

/** The tokens of a request. Those that the client cannot see, such as a browser's cookies, all look the same. */
export interface Credentials {
  readonly headers: Headers;
  /** The user that the gateway has last reported for them. */
  user: string | undefined;
  /** The user of the credentials before these. */
  readonly formerUser: string | undefined;
  isRejected: boolean;
}

export class Users {
  readonly #transport: Transport;
  readonly #known = new Map<string, string>();
  #last: Credentials | undefined = undefined;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** @param headers The latest result of the headers function. */
  credentialsOf(headers: Headers): Credentials {
    const last = this.#last;
    if (last !== undefined && haveSameTokens(last.headers, headers)) return last;
    return (this.#last = { headers, user: undefined, formerUser: last?.user ?? last?.formerUser, isRejected: false });
  }

  remember(headers: Headers, user: string): void {
    const known = this.#known.set(identityOf(headers), user);
    if (known.size > KNOWN_MAX) known.delete(known.keys().next().value as string);
  }

  recall(headers: Headers): string | undefined {
    return this.#known.get(identityOf(headers));
  }

  /** Asks the gateway about earlier credentials, if no response has named their user. @throws (rejects) a failure */
  async userOf(credentials: Credentials, signal: AbortSignal): Promise<string | undefined> {
    if (credentials.user === undefined && credentials !== this.#last && !credentials.isRejected) {
      const frame = JSON.stringify({ session: randomId(), ...EMPTY_FRAME });
      const result = await this.#transport.post('session', frame, credentials.headers, signal);
      if (result.failure?.isRetryable) throw unreachable(result.failure.cause);
      if (result.failure !== undefined) credentials.isRejected = true;
      else
        for await (const text of result.events ?? []) credentials.user ??= (JSON.parse(text) as Message).receipt?.user;
    }
    return credentials.user ?? (credentials === this.#last ? undefined : credentials.formerUser);
  }
}
