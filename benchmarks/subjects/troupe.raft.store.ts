/** The state machines of the benchmark's clusters, with storage that times its syncs. */

import { openVolume } from '@troupe/storage';
import { defineActor } from 'troupe';
import { defineRaft, keyValue, type OpenVolume } from 'troupe/raft';
import { ELECTION_TIMEOUT_MILLISECONDS, HEARTBEAT_MILLISECONDS } from '../workloads/raft.ts';
import { tallyMachine } from '../workloads/tally-machine.ts';

/** The total time that this thread's volumes have spent syncing. */
let syncMilliseconds = 0;

const timedVolume: OpenVolume = async (options) => {
  const volume = await openVolume(options);
  const sync = volume.sync.bind(volume);
  let started: number | undefined;
  let underWay = 0;
  const end = () => {
    if (--underWay > 0 || started === undefined) return;
    syncMilliseconds += performance.now() - started;
    started = undefined;
  };
  volume.sync = (how) => {
    started ??= performance.now();
    underWay++;
    const synced = sync(how);
    synced.then(end, end);
    return synced;
  };
  return volume;
};

const raft = {
  electionTimeoutTicks: ELECTION_TIMEOUT_MILLISECONDS as never,
  heartbeatTicks: HEARTBEAT_MILLISECONDS as never,
};

export const BenchStore = defineRaft(import.meta, 'BenchStore', keyValue(), { raft, openVolume: timedVolume });

export const BenchTally = defineRaft(import.meta, 'BenchTally', tallyMachine, { raft });

/** Blocks its node's thread. */
export const Hog = defineActor(import.meta, 'Hog', {
  init: () => ({}),
  on: {
    hang(_state, milliseconds: number) {
      const until = performance.now() + milliseconds;
      while (performance.now() < until);
    },
  },
});

/** Reports the sync time of the node that it runs on. */
export const SyncClock = defineActor(import.meta, 'SyncClock', {
  init: () => ({}),
  on: { milliseconds: () => syncMilliseconds },
});
