/** Numbers the calls of `gateway.disconnect`, so that a check that began before one does not count after it. */

import { webError } from '../errors.ts';
import type { GatewayUser } from '../routes/route.ts';

/** Beyond this many users, all count as revoked once. That only repeats their checks. */
const USERS_MAX = 10_000;

export const DISCONNECTED = 'The user was disconnected during the request. Send it again.';
const SELF_DISCONNECTED = "The user was disconnected by the request's own middleware. Send it again.";

/** Identifies a request, and has the `epoch` at which it arrived. */
export interface Arrival {
  readonly epoch: number;
}

/** The user of a request, and the `epoch` at which the request arrived. */
export interface Caller {
  readonly user: GatewayUser;
  readonly epoch: number;
  readonly arrival?: Arrival;
  /** Runs `authenticate` for the same request. */
  readonly authenticate: () => Promise<GatewayUser>;
}

interface Revocation {
  readonly epoch: number;
  /** The request that has made it, if no other code has disconnected the user since that request arrived. */
  readonly onlyBy: Arrival | undefined;
}

export class Revocations {
  epoch = 0;
  #clearedAt = 0;
  readonly #byUser = new Map<string, Revocation>();

  /** @param by The request in whose async context `disconnect` was called. */
  add(userId: string, by: Arrival | undefined): void {
    const isAlone = by !== undefined && (this.lastOf(userId) <= by.epoch || this.#byUser.get(userId)?.onlyBy === by);
    this.epoch++;
    this.#byUser.set(userId, { epoch: this.epoch, onlyBy: isAlone ? by : undefined });
    if (this.#byUser.size <= USERS_MAX) return;
    this.#byUser.clear();
    this.#clearedAt = this.epoch;
  }

  lastOf(userId: string): number {
    return this.#byUser.get(userId)?.epoch ?? this.#clearedAt;
  }

  /** @throws TROUPE_WEB_UNAVAILABLE if the user was disconnected after the request had arrived */
  mustBeCurrent({ user, epoch, arrival }: Caller): void {
    if (this.lastOf(user.id) <= epoch) return;
    // Such a request has missed no logout, so its login session may be saved. Otherwise each retry would disconnect again.
    const isOwn = arrival !== undefined && this.#byUser.get(user.id)?.onlyBy === arrival;
    throw webError('TROUPE_WEB_UNAVAILABLE', isOwn ? SELF_DISCONNECTED : DISCONNECTED);
  }
}
