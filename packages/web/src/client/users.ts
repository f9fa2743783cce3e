/** Finds out which user a call was first sent as, so that a retry with other credentials is not run as someone else. */

import type { Frame, Message } from '../contract.ts';
import { randomId, type Transport, unreachable } from './transport.ts';

/** The credentials of a request. Those without an Authorization header, such as cookies, all look the same. */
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
  #last: Credentials | undefined = undefined;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  credentialsOf(headers: Headers): Credentials {
    const last = this.#last;
    if (last !== undefined && last.headers.get('authorization') === headers.get('authorization')) return last;
    return (this.#last = { headers, user: undefined, formerUser: last?.user ?? last?.formerUser, isRejected: false });
  }

  /** Asks the gateway about earlier credentials, if no response has named their user. @throws (rejects) a failure */
  async userOf(credentials: Credentials, signal: AbortSignal): Promise<string | undefined> {
    if (credentials.user === undefined && credentials !== this.#last && !credentials.isRejected) {
      const frame: Partial<Frame> = {
        session: randomId(),
        serial: 1,
        received: 0,
        operations: [],
        closed: [],
        paused: [],
      };
      const result = await this.#transport.post('session', JSON.stringify(frame), credentials.headers, signal);
      if (result.failure?.isRetryable) throw unreachable(result.failure.cause);
      if (result.failure !== undefined) credentials.isRejected = true;
      else
        for await (const text of result.events ?? []) credentials.user ??= (JSON.parse(text) as Message).receipt?.user;
    }
    return credentials.user ?? (credentials === this.#last ? undefined : credentials.formerUser);
  }
}
