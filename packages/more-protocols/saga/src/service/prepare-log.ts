/** Creates or starts the log of a saga, before its orchestrators are spawned. */
import type { System } from '@troupe/actors';
import { TroupeError } from '@troupe/protocol';
import { start as startRaft } from '@troupe/raft/service';
import { STATE } from '@troupe/replication';
import {
  checkStorage,
  type Lifetime,
  mustBeName,
  type OpenBackup,
  openBackup,
  type PlacementOptions,
  pickPlacement,
  placementOf,
  prepareDirectory,
  restoring,
  type StorageOption,
  watchStoreSize,
} from '@troupe/service-kit';
import { subjectOf } from './backup.ts';
import type { CandidateSetup } from './candidate.ts';
import { DiskLog, VOLUME_NAME } from './disk-log.ts';
import { type Group, logName, SagaLogMachine } from './replicated-log.ts';

/** Where an orchestrator runs. */
export interface Placed {
  readonly member: string;
  readonly node: string;
  readonly log: CandidateSetup['log'];
}

export interface PreparedLog {
  /** The names of the orchestrators in all processes. */
  readonly members: readonly string[];
  /** The orchestrators of this process. */
  readonly local: readonly Placed[];
  /** Absent for a local log. */
  readonly group?: Group;
  /** Calls `listener` when a member of the log joins in this process later. */
  onJoin?(listener: (orchestrator: Placed) => void): void;
  /** Returns whether enough processes are running to use the log. */
  hasQuorum(): Promise<boolean>;
}

export async function prepareLog(
  system: System,
  lifetime: Lifetime,
  options: PlacementOptions & { readonly saga: { readonly name: string } },
  storage: StorageOption,
  lease: number,
): Promise<PreparedLog> {
  const { host, name } = lifetime;
  const isReplicated = options.nodes !== undefined || options.processes !== undefined;
  checkStorage(storage, isReplicated);
  const backup = await openBackup(lifetime, storage, subjectOf(options.saga.name, isReplicated));
  if (!isReplicated) {
    const { node = host.node } = options;
    mustBeName('node', node);
    const log = storage === 'memory' ? storage : { directory: await prepareLocalLog(lifetime, storage, backup) };
    watchStoreSize(lifetime, 'saga', storage);
    return { members: [node], local: [{ member: node, node, log }], hasQuorum: async () => true };
  }
  const { members, local, isClustered } = placementOf(host, options);
  if (storage !== 'memory' && local.size > 0) await mustHoldNoLocalLog(lifetime, storage.directory);
  const cluster = logName(name);
  const group = lifetime.own(
    await startRaft(system, {
      machine: SagaLogMachine,
      name: cluster,
      storage: restoring(storage, backup?.plan(STATE)),
      ...pickPlacement(options),
    }),
  );
  const placed = (holder: string, node: string): Placed => ({ member: holder, node, log: { cluster, holder, lease } });
  // A process that has joined since the list was written runs a member too.
  const { started, startListeners } = group.roster;
  return {
    members,
    local: [...new Map([...local, ...started])].map(([holder, node]) => placed(holder, node)),
    group,
    onJoin: (listener) => void startListeners.add((holder, node) => listener(placed(holder, node))),
    async hasQuorum() {
      if (!isClustered) return true;
      const running = [...(await group.status()).values()].filter((status) => !(status instanceof Error));
      return 2 * running.length > members.length;
    },
  };
}

async function prepareLocalLog(
  { host, name }: Lifetime,
  storage: Exclude<StorageOption, 'memory'>,
  restore: OpenBackup | undefined,
): Promise<string> {
  const directory = await prepareDirectory(host, {
    protocol: 'saga',
    group: name,
    storage,
    restore,
    lastPart: VOLUME_NAME,
    foreign: 'TROUPE_STORAGE_MISSING',
    foreignAdvice:
      "If that is the replicated log of these sagas, start them with the same 'nodes' or 'processes' as before.",
  });
  if (restore !== undefined) await DiskLog.restore(host, directory.path, name, restore);
  else if (directory.isNew) await DiskLog.create(host, directory.path, name);
  await directory.created();
  return directory.path;
}

async function mustHoldNoLocalLog({ host, name }: Lifetime, directory: string): Promise<void> {
  const path = host.disk.resolve(directory);
  const found = await host.disk.volumesIn(path);
  if (found.length !== 1 || found[0] !== VOLUME_NAME) return;
  const message = `Cannot start the sagas '${name}' with a replicated log: ${path} holds a local saga log. Start them without 'nodes' and 'processes' until its sagas have finished, and give the replicated log another directory.`;
  throw new TroupeError('TROUPE_RAFT_STORE_MISSING', message, { data: { path, found }, kind: 'invalid' });
}
