/** Numbers the calls of `gateway.disconnect`, so that a check that began before one does not count after it. */

import { webError } from '../errors.ts';
import type { GatewayUser } from '../routes/route.ts';

/** Beyond this many users, all count as revoked once. That only repeats their checks. */
const USERS_MAX = 10_000;

export const DISCONNECTED = 'The user was disconnected during the request. Send it again.';

/** The user of a request, and the `epoch` at which the request arrived. */
export interface Caller {
  readonly user: GatewayUser;
  readonly epoch: number;
}

export class Revocations {
  epoch = 0;
  #clearedAt = 0;
  readonly #byUser = new Map<string, number>();

  add(userId: string): void {
    if (this.#byUser.set(userId, ++this.epoch).size <= USERS_MAX) return;
    this.#byUser.clear();
    this.#clearedAt = this.epoch;
  }

  lastOf(userId: string): number {
    return this.#byUser.get(userId) ?? this.#clearedAt;
  }

  /** @throws TROUPE_WEB_UNAVAILABLE if the user was disconnected after the request had arrived */
  mustBeCurrent({ user, epoch }: Caller): void {
    if (this.lastOf(user.id) > epoch) throw webError('TROUPE_WEB_UNAVAILABLE', DISCONNECTED);
  }
}
