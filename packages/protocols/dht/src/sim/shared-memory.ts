/** Gives the simulated members and clients the read tables that they have on threads. */
import type { Core } from '@troupe/protocol';
import type { Dht, DhtClient, DhtState, Ring } from '../index.ts';
import {
  closeReadTable,
  type ShareReply,
  type ShareRequest,
  withReadTable,
} from '../service/shared-reads/publisher.ts';
import { type MemberTable, QuorumReader } from '../service/shared-reads/quorum-reader.ts';
import { ReadTable } from '../service/shared-reads/read-table.ts';
import { quorumSettingsOf, type Remote } from './remote.ts';

/** Creates a client's view of a table. */
export type OpenTable = (buffer: SharedArrayBuffer) => MemberTable['table'];

export const openTable: OpenTable = (buffer) => new ReadTable(buffer);

const SHARE: ShareRequest = { kind: 'share', isSmall: true };

/** Closes a crashed member's table as late as a host may: when the next incarnation starts. */
export function withSharedMemory(member: Core<Dht>): Core<Dht> {
  // Each node of each run has its own copy of the first ring.
  const incarnations = new WeakMap<Ring, DhtState>();
  return withReadTable({
    ...member,
    init(options, durable) {
      const previous = incarnations.get(options.ring);
      if (previous !== undefined) closeReadTable(previous);
      const state = member.init(options, durable);
      incarnations.set(options.ring, state);
      return state;
    },
  });
}

export function newReader(remote: Remote, client: DhtClient, open: OpenTable): QuorumReader {
  return new QuorumReader(client, quorumSettingsOf(client.ring), {
    retryTicks: 40,
    open(member, done) {
      const askedAt = remote.world.now;
      remote.member(member, SHARE as never, (reply: unknown) => {
        if (typeof reply === 'string') return;
        const { buffer, now } = reply as ShareReply;
        done({ table: open(buffer), clockOffset: now - askedAt });
      });
    },
  });
}
