/**
 * Backups of a store: the live keys with their versions, merged from the replicas page by page, and a copy of the strong
 * keys. A restore gives each founding member the keys that it owns, so the new store may have other members.
 */
import { System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { attach } from '@troupe/raft/service';
import { rewriteSnapshot } from '@troupe/replication';
import { statePages } from '@troupe/replication/internal';
import {
  type BackupPage,
  type BackupRun,
  type BackupSource,
  type BackupSubject,
  type ClientHost,
  encodeBackup,
  type OpenBackup,
  placeRestored,
  type RestorePlan,
} from '@troupe/service-kit';
import { decodeRecord, encodeRecord } from '../core/data/records.ts';
import { partitionOf, placementOf } from '../core/ring/placement.ts';
import { controlMachine, type Layout, type Ring } from '../index.ts';
import { controlName, DhtControl } from './actors.ts';
import type { DhtConnection } from './connection.ts';
import { LOG_NAME, type VolumeLocation } from './member-storage.ts';
import { RecordLog } from './record-log.ts';
import { entryPages } from './scan.ts';

const [KEYS, STRONG] = ['keys', 'strong'];

export const subjectOf = ({ conflicts, strongPrefixes }: Layout): BackupSubject => ({
  service: 'dht',
  definition: `conflicts ${conflicts}, strong prefixes ${JSON.stringify(strongPrefixes.toSorted())}`,
});

export function dhtBackup(connection: DhtConnection): BackupSource {
  return (run) => encodeBackup(run, subjectOf(connection.client.ring.layout), pagesOf(run, connection));
}

async function* pagesOf(run: BackupRun, connection: DhtConnection): AsyncGenerator<BackupPage, void> {
  const { host, store, client } = connection;
  if (client.ring.layout.strongPrefixes.length > 0) {
    const group = await attach(host.owner, { machine: DhtControl, name: controlName(store) });
    // An actor shares this handle with its connection.
    await using _closing = host.owner instanceof System ? group : undefined;
    yield* statePages(run, group.copySource, STRONG);
  }
  for await (const { keys, entries } of entryPages(connection)) {
    const bytes = encodeRecord({ meta: null, keys, entries });
    run.copied(bytes.length);
    yield [KEYS, bytes];
  }
}

/** Returns the plan for the store's Raft group: the strong keys, without the former ring. */
export function controlPlan(host: ClientHost, backup: OpenBackup): RestorePlan {
  const plan: RestorePlan = backup.plan(async () => {
    if (!backup.has(STRONG)) return undefined;
    const { data } = await rewriteSnapshot(host, controlMachine(), await backup.read(STRONG), (state) => {
      state.ring = null;
      state.ready = [];
      state.revision = plan.counters.raise(state.revision);
    });
    return data;
  });
  return plan;
}

/** Creates the volume of a founding member, with the keys that it owns in the first ring. */
export function restoreMember(
  { disk }: ClientHost,
  backup: OpenBackup,
  ring: Ring,
  self: NodeId,
  location: VolumeLocation,
): Promise<void> {
  const placement = placementOf(ring);
  const isOwned = (key: string): boolean => placement[partitionOf(ring.layout, key)]?.owners.includes(self) === true;
  return placeRestored(disk, location.path, async (path) => {
    const volume = await disk.openVolume({ ...location, path, create: true });
    try {
      const log = new RecordLog(volume.open(LOG_NAME, { create: true }));
      log.append([{ meta: { self, incarnation: 0, ring, generation: 0, clock: 0 }, keys: [], entries: [] }]);
      for await (const page of backup.pages(KEYS)) {
        const { keys, entries } = decodeRecord(page);
        const owned = keys.map(isOwned);
        log.append([
          { meta: null, keys: keys.filter((_, at) => owned[at]), entries: entries.filter((_, at) => owned[at]) },
        ]);
        await volume.sync();
      }
      await volume.sync();
    } finally {
      await volume.close();
    }
  });
}
