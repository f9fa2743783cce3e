/** The state of one run of `deployment`: its shape, and what its clients have seen. */
import { DefaultsPlan } from '@troupe/sim/internal';
import { SharedStore } from './shared-store.ts';

export const PROCESSES: readonly string[] = [...'abcdefghi'];

/** What a named variation adds to all of its seeds. */
export interface Variation {
  /** Such processes have no worker threads, which would connect to the simulator's model of a broker. */
  readonly isOnPostgres?: boolean;
  /** Whether all seeds have only planned events. */
  readonly isPlanned?: boolean;
  /** A change in version 2 that version 1 cannot follow. */
  readonly change?: 'handler' | 'state' | 'definition';
  /** The longest step, in ticks. */
  readonly stepTicks?: number;
  /** Whether one host stays without its store after the other faults have ended. */
  readonly losesStore?: boolean;
  /** Whether jobs from SQL transactions share ordering keys with other jobs. */
  readonly ordersTransactions?: boolean;
}

export interface Host {
  readonly role: 'host' | 'client';
  readonly workers: number;
  /** The version of the application that its next start runs. */
  version: 1 | 2;
}

export const TOPOLOGIES = ['one process with a directory', 'two instances on one store', 'a cluster'] as const;
/** The cost of a run grows with the square of its size. */
const CLUSTER_SIZES = [2, 2, 2, 2, 2, 2, 3, 3, 3, 3, 3, 1, 4, 5, 6, 7, 8, 9];
const CPU_TICKS = [0, 0, 5, 100];

/** The first violation of each kind that clients can notice during the run. */
type Problem = 'failed call' | 'repeated step' | 'progress';

export class Run {
  readonly variation: Variation;
  readonly topology: (typeof TOPOLOGIES)[number];
  readonly hosts = new Map<string, Host>();
  readonly defaults: DefaultsPlan;
  readonly store = new SharedStore();
  /** Whether the run has deployments and joins, but no faults. */
  readonly isPlanned: boolean;
  readonly crashesOnReply: boolean;
  /** The longest computation in a handler. */
  readonly cpuTicks: number;
  readonly reached = new Set<string>();
  readonly problems: { [P in Problem]?: string } = {};
  wrongHealth: string | undefined = undefined;

  /** The processes to which the load balancer sends calls, and the process of each unanswered call. */
  readonly serving = new Set<string>();
  readonly callsInFlight: string[] = [];

  /** The work that clients have submitted. The index is its id. */
  readonly work: { readonly kind: string; outcome: 'unknown' | 'acknowledged' | 'rolled back' }[] = [];
  /** The acknowledged jobs of each ordering key, oldest first. */
  readonly ordered = new Map<string, number[]>();
  /** The acknowledged calls of each order, and the first order that ends with another count. */
  readonly placed = new Map<string, number>();
  wrongOrder: string | undefined = undefined;
  failovers = 0;
  readonly steps = new Set<number>();
  /** The ids that each read of the book has returned. */
  readonly reads: (readonly number[])[] = [];
  /** The ids in the book's event log at the end. */
  events: readonly number[] = [];

  constructor(variation: Variation, choose: (label: string, n: number) => number) {
    const pick = <T>(label: string, values: readonly T[]): T => values[choose(label, values.length)] as T;
    const isDefault = Object.keys(variation).length === 0;
    this.variation = variation;
    this.topology = isDefault ? pick('deployment', TOPOLOGIES) : 'a cluster';
    const isCluster = this.topology === 'a cluster';
    const usual = this.topology === 'one process with a directory' ? 1 : 2;
    const size = isCluster && isDefault ? pick('processes', CLUSTER_SIZES) : usual;
    for (const [index, name] of PROCESSES.slice(0, size).entries()) {
      const role = index < 2 ? 'host' : pick('role', ['host', 'client'] as const);
      const workers = variation.isOnPostgres === true ? 0 : pick('workers', [0, 0, 0, 0, 1, 2]);
      this.hosts.set(name, { role, workers, version: 1 });
      if (role === 'client') this.reached.add('a process is only a client');
    }
    this.isPlanned = variation.isPlanned ?? (isCluster && size > 1 && choose('planned', 3) === 2);
    this.crashesOnReply = choose('crashes on reply', size === 1 ? 1 : 4) === 0;
    this.cpuTicks = pick('CPU time', CPU_TICKS);
    this.defaults = new DefaultsPlan(choose);
    this.reached.add(this.topology);
  }
}
