/** A participant's log on disk: one volume with one `RecordLog`. */
import type { CoreStorage, Disk } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import {
  type ClientHost,
  prepareGroup,
  RecordLog,
  RestorePlan,
  type StorageOption,
  type StoreLocation,
  Volumes,
  volumeStorage,
} from '@troupe/service-kit';
import { plainFromBytes } from '@troupe/state-machine';
import { type TransactionParticipant, transactionParticipant } from '../index.ts';

const LOG = 'participant';
const foreign = 'TROUPE_COMMIT_FOREIGN_STORE';

const volumes = new Volumes({
  missing: 'TROUPE_COMMIT_STORE_MISSING',
  missingAdvice: 'If this participant is new, start once with storage: { directory, create: true }.',
  exists: foreign,
  foreign,
  closed: 'TROUPE_COMMIT_CLOSED',
  final: [],
});

/** Creates the log if `storage` allows it, and checks that it opens. Returns null for a log in memory. */
export async function prepareLog(
  host: ClientHost,
  group: string,
  self: NodeId,
  storage: StorageOption,
): Promise<StoreLocation | null> {
  const restore = storage !== 'memory' && storage.restore instanceof RestorePlan ? storage.restore : undefined;
  await using prepared = await prepareGroup(host, {
    protocol: 'commit',
    group,
    placement: { members: [self], local: new Map([[self, host.node]]), isClustered: false },
    storage,
    volumes,
    openVolume: undefined,
    restore,
    createStores: (locations, origin, onDisk) =>
      onDisk.createAll(locations, undefined, origin, async (volume) => {
        const log = new RecordLog(transactionParticipant, volume.open(LOG, { create: true }), { foreign });
        const records = await restore?.load();
        if (records !== undefined) log.append(plainFromBytes(records) as TransactionParticipant['Record'][]);
      }),
  });
  const location = prepared.locate(self);
  if (location !== null)
    await volumes
      .on(host.disk)
      .use(location, undefined, (volume) =>
        new RecordLog(transactionParticipant, volume.open(LOG), { foreign }).load(),
      );
  return location;
}

export function logStorage(disk: Disk, location: StoreLocation): CoreStorage<TransactionParticipant> {
  return volumeStorage<TransactionParticipant>(volumes.on(disk), location, undefined, (volume) => {
    const log = new RecordLog(transactionParticipant, volume.open(LOG), { foreign });
    return {
      load: () => log.load() as TransactionParticipant['Durable'],
      writeAll: (records) => void log.append(records),
    };
  });
}
