/**
 * Notices that PostgreSQL has restarted or failed over. The versions of single records cannot reveal every lost commit:
 *
 * 1. A sender saves a message in its outbox. The receiver saves it too, and acknowledges it.
 * 2. A replica that has only the first commit is promoted.
 * 3. The sender, whose own record is intact, saves its empty outbox. The message is lost.
 *
 * So a shard is written only on the server that it was claimed on.
 */

import { storeError } from './errors.ts';

/** An expression that identifies one run of one server. As a subquery, it is evaluated once for all rows. */
export const SERVER = '(SELECT extract(epoch FROM pg_postmaster_start_time())::numeric::text)';

export class ServerWatch {
  /** The latest value of `SERVER`. */
  current: string;
  onChange: () => void = () => {};
  private readonly claimedOn = new Map<number, string>();

  constructor(current: string) {
    this.current = current;
  }

  observe(server: string = this.current): void {
    if (server === this.current) return;
    this.current = server;
    this.onChange();
  }

  onClaimed(shard: number, server: string): void {
    this.claimedOn.set(shard, server);
  }

  /** @throws TROUPE_ENTITY_STORE_UNAVAILABLE if a shard was claimed on another server */
  mustBeUnchanged(changes: readonly { readonly shard: number }[]): void {
    if (changes.every(({ shard }) => (this.claimedOn.get(shard) ?? this.current) === this.current)) return;
    const message = 'PostgreSQL has restarted or failed over, so the entities are loaded again. Repeat the call.';
    throw storeError('TROUPE_ENTITY_STORE_UNAVAILABLE', message);
  }
}
