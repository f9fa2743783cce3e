/** The random faults that a simulation of processes may inject. Each seed enables its own subset. */
import type { Ticks } from '@troupe/protocol';
import { BROKER_FAULTS, type BrokerFaults, NO_BROKER_FAULTS } from '../broker/broker-faults.ts';
import { type ClockFaults, type DiskFaults, FAULTS } from '../faults.ts';

/** Limits on the faults of whole processes and their threads. */
export interface WholeProcessFaults {
  /** Returns how many processes random faults may keep down at the same time, given the number of processes. */
  readonly crashes: (processes: number) => number;
  /** Whether a process may be killed, as by SIGKILL. Its disk keeps everything that was written. */
  readonly kills: boolean;
  /** Whether a machine may lose power, so that its disk loses unsynced writes. If `crashes` allows, all may at once. */
  readonly powerLoss: boolean;
  /** Whether a process may be stopped gracefully, as by SIGTERM. */
  readonly stops: boolean;
  /** Whether all threads of a process may pause, as by SIGSTOP. */
  readonly pauses: boolean;
  /** Whether a worker thread may crash while its process keeps running. */
  readonly threadCrashes: boolean;
  /** Whether a process that runs its entry in `upgrades` may be restarted with its original `main`. */
  readonly rollbacks: boolean;
  /** The maximum time between two faults, in ticks. */
  readonly gapMax: number;
  /** The maximum time for which a process stays down, paused or partitioned, in ticks. Most faults are much shorter. */
  readonly lengthMax: number;
}

/** Overrides for the limits in `PROCESS_FAULTS`. */
export interface ProcessSimulationFaults {
  /** Kills, power losses, graceful stops, pauses and thread crashes. */
  readonly processes?: Partial<WholeProcessFaults>;
  /** The network between the processes, the broker and the outside services. */
  readonly network?: {
    /** Whether a process may be cut off from the network, or a group of processes from the others. */
    readonly partitions?: boolean;
    /** The most ticks that a slow link adds to each message, and to each 64 KiB. */
    readonly slowMax?: number;
  };
  /** TCP connections, and so HTTP requests. */
  readonly connections?: {
    /** The most extra ticks that a packet normally takes. */
    readonly delayMax?: number;
    /** Whether a connection may be refused or reset. A reset can lose a response after the request took effect. */
    readonly resets?: boolean;
    /** The most ticks for which a connection may stall. */
    readonly stallMax?: number;
    /** Whether a write may arrive in pieces, or joined to other writes. */
    readonly splits?: boolean;
    /** Whether a power loss may leave other processes with connections that fail only when they are used. */
    readonly halfOpen?: boolean;
  };
  /** The broker's limits, lost connections and outages. */
  readonly broker?: Partial<BrokerFaults>;
  /** The delay of messages between the threads of a process. */
  readonly threads?: { readonly delayMax?: number };
  /** Slow, failing and full disks. */
  readonly disk?: Partial<DiskFaults>;
  /** Drift and offsets between the clocks of processes. A jump sets only the wall clock. */
  readonly clocks?: Partial<ClockFaults>;
}

/** The limits of the faults that a simulation of processes injects. */
export type FaultLimits = {
  readonly [K in keyof ProcessSimulationFaults]-?: Required<ProcessSimulationFaults[K] & {}>;
};

/** The default fault limits for simulations of processes. Failed writes, full disks and clock jumps are opt-in. */
export const PROCESS_FAULTS: FaultLimits = {
  processes: {
    crashes: (processes) => processes,
    kills: true,
    powerLoss: true,
    stops: true,
    pauses: true,
    threadCrashes: true,
    rollbacks: false,
    gapMax: 2_000,
    lengthMax: 12_000,
  },
  network: { partitions: true, slowMax: 200 },
  connections: { delayMax: 10, resets: true, stallMax: 5_000, splits: true, halfOpen: true },
  broker: BROKER_FAULTS,
  threads: { delayMax: 2 },
  disk: FAULTS.disks,
  clocks: FAULTS.clocks,
};

const NONE: ProcessSimulationFaults = {
  processes: { crashes: () => 0, pauses: false, threadCrashes: false },
  network: { partitions: false, slowMax: 0 },
  connections: { delayMax: 0, resets: false, stallMax: 0, splits: false, halfOpen: false },
  broker: NO_BROKER_FAULTS,
  threads: { delayMax: 0 },
  // A power loss that the scenario requests still loses unsynced writes.
  disk: { delayMax: 0 as Ticks },
  clocks: { driftPerMillion: 0, offsetMax: 0 as Ticks },
};

/** Merges a simulation's limits with the defaults. */
export function faultLimits(given: ProcessSimulationFaults | false = {}): FaultLimits {
  const overrides: Record<string, object | undefined> = { ...(given === false ? NONE : given) };
  const merged = Object.entries(PROCESS_FAULTS).map(([part, defaults]) => {
    const set = Object.entries(overrides[part] ?? {}).filter(([, value]) => value !== undefined);
    return [part, { ...defaults, ...Object.fromEntries(set) }];
  });
  return Object.fromEntries(merged) as FaultLimits;
}
