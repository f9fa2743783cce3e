/**
 * Known defects of Dynamo-style stores, which the simulation must find. Numbers 5, 6 and 14 concern pure functions and
 * have direct tests in `@troupe/hash-ring` and `@troupe/dht`.
 */

import type { InjectedBug } from '@troupe/sim';
import { dhtWith, RULES, type Rules, STAMPS_PER_TICK } from '../core/testing/index.ts';
import { type Column, dht } from '../index.ts';
import { withReadTable } from '../service/shared-reads/publisher.ts';
import { ReadTable, type TableRecord } from '../service/shared-reads/read-table.ts';
import { useStore } from './clients.ts';
import { type Node, nodeOf } from './node.ts';
import type { DhtObserved } from './observer.ts';
import type { Writers } from './set-session.ts';

/** Bugs outside the read tables are injected with clients that send every read to the members. */
const MESSAGES_ONLY = { openTable: undefined };

export const bugs: readonly InjectedBug<Node, DhtObserved>[] = [
  bug('dht-1', 'tombstones are purged although one member has not acknowledged them', {
    isPurgePhaseComplete: (waiting) => waiting.length <= 1,
    hasMissedPurge: () => false,
  }),
  bug('dht-2', 'a late hint overwrites newer data', { applyHint: (_, hint) => hint }),
  bug('dht-3', 'hints are dropped when the ring changes', { dropsPartition: () => true }),
  bug('dht-4', 'operations bypass a new owner while it bootstraps', { nextOwners: () => null }),
  bug('dht-7', 'hints count toward a strict quorum', { countsFallbacks: () => true }),
  bug('dht-8', 'the last writer is decided by the physical clock', { stamp: (_, now) => now * STAMPS_PER_TICK }),
  bug('dht-9', 'a put does not replace the versions that its writer has read', { replacedBy: () => [] }),
  bug('dht-10', 'a write that timed out is reported as having had no effect', { mayHaveEffect: () => false }),
  bug('dht-11', 'a hint is deleted as soon as it is sent', { mayDeleteHint: () => true }),
  bug('dht-12', 'replicas serve a coordinator whose ring is out of date', {
    acceptsEpoch: (theirs, ours) => theirs <= ours,
  }),
  bug('dht-13', 'the version counter of a key restarts under the same actor after a purge', {
    newActor: (self) => self,
  }),
  bug('dht-15', 'a read prunes superseded entries from the version vector', {
    mergeAnswer: (merged, answer) => {
      if (typeof answer[0] === 'number') return RULES.mergeAnswer(merged, answer);
      const live = (answer as readonly Column[]).filter(([, , values]) => values.length > 0);
      return RULES.mergeAnswer(merged, live.length > 0 ? live : answer);
    },
  }),
  bug('dht-16', 'a member that has lost its data serves again without being refilled', {
    pullers: ({ next }, hasLostData) => (hasLostData ? [] : (next ?? [])),
  }),
  bug('dht-17', 'a coordinator stamps a write without the clocks of its owners', { collectsClocks: () => false }),
  bug('dht-18', 'an expired value is removed without a tombstone', { expired: () => null }),
  {
    id: 'dht-19',
    what: 'a CRDT writer keeps its id after its key was deleted',
    inject: (simulation) => ({
      ...simulation,
      clients: (world) => useStore(world, { ...MESSAGES_ONLY, newWriters: oneWriter }),
    }),
  },
  bug('dht-20', 'the hints of a fallback that becomes an owner are not copied to the other owners', {
    transferSources: ({ owners }) => owners,
  }),
  {
    id: 'dht-21',
    what: 'the read table of a crashed member stays open after its restart',
    inject: (simulation) => ({ ...simulation, core: nodeOf(withReadTable(dht)) }),
  },
  {
    id: 'dht-22',
    what: 'a read from shared memory does not compare the versions of the replicas',
    inject: (simulation) => ({
      ...simulation,
      clients: (world) => useStore(world, { openTable: (buffer) => new UnversionedTable(buffer) }),
    }),
  },
];

class UnversionedTable extends ReadTable {
  override read(key: string, hash: number, epoch: number, needsValue: boolean, into: TableRecord): boolean {
    const isFound = super.read(key, hash, epoch, needsValue, into);
    Object.assign(into, { stamp: 0, writer: 0 });
    return isFound;
  }
}

function oneWriter(newId: () => string): Writers {
  const id = newId();
  return { writerFor: () => id, record: () => {} };
}

function bug(id: string, what: string, rules: Partial<Rules>): InjectedBug<Node, DhtObserved> {
  return {
    id,
    what,
    inject: (simulation) => ({
      ...simulation,
      core: nodeOf(dhtWith({ ...RULES, ...rules })),
      clients: (world) => useStore(world, MESSAGES_ONLY),
    }),
  };
}
