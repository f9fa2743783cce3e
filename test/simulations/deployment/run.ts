import { SharedStore } from './shared-store.ts';

export const PROCESSES: readonly string[] = [...'abcdefghi'];

/** What a named variation adds to all of its seeds. The default seeds draw these too. */
export interface Variation {
  /** Such processes have no worker threads, which would connect to the simulator's model of a broker. */
  readonly isOnPostgres?: boolean;
  /** Whether all seeds have only planned events. */
  readonly isPlanned?: boolean;
  /** A change in version 2 that version 1 cannot follow. */
  readonly change?: 'handler' | 'state' | 'definition' | 'marker';
  /** Whether no host lists all definitions. */
  readonly splitsLists?: boolean;
  /** The longest step, in ticks. */
  readonly stepTicks?: number;
  /** Whether one host stays without its store after the other faults have ended. */
  readonly losesStore?: boolean;
  /** Whether jobs from SQL transactions share ordering keys with other jobs. */
  readonly ordersTransactions?: boolean;
}

export interface Incarnation {
  readonly run: Run;
  isRetired: boolean;
}

const LISTS = ['entities', 'queues', 'workflows'] as const;
/** A graceful stop waits for longer than this. */
export const LONG_STEP = 1_500;
const CHANGES = [undefined, undefined, 'handler', 'state', 'definition', 'marker'] as const;

export interface Host {
  readonly role: 'host' | 'client';
  readonly workers: number;
  /** The definitions that it does not list. */
  readonly lacks: (typeof LISTS)[number] | undefined;
  /** Its current incarnation. */
  incarnation?: Incarnation;
  /** The version of the application that its next start runs. */
  version: 1 | 2;
}

export const TOPOLOGIES = ['one process with a directory', 'two instances on one store', 'a cluster'] as const;
/** The cost of a run grows with the square of its size. */
const CLUSTER_SIZES = [2, 2, 2, 2, 2, 2, 3, 3, 3, 3, 3, 1, 4, 5, 6, 7, 8, 9];
const CPU_TICKS = [0, 0, 5, 100];

/** The first violation of each kind that clients can notice during the run. */
type Problem = 'failed call' | 'repeated step' | 'progress';

type Picker = <T>(label: string, values: readonly T[]) => T;

export class Run {
  readonly variation: Variation;
  readonly topology: (typeof TOPOLOGIES)[number];
  readonly hosts = new Map<string, Host>();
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
  /** Where the step of each piece of work has last started. */
  readonly steps = new Map<number, Incarnation>();
  /** The ids that each read of the book has returned. */
  readonly reads: (readonly number[])[] = [];
  /** The ids in the book's event log at the end. */
  events: readonly number[] = [];

  constructor(variation: Variation, choose: (label: string, n: number) => number) {
    const pick = <T>(label: string, values: readonly T[]): T => values[choose(label, values.length)] as T;
    const isDefault = Object.keys(variation).length === 0;
    this.topology = isDefault ? pick('deployment', TOPOLOGIES) : 'a cluster';
    const isCluster = this.topology === 'a cluster';
    const usual = this.topology === 'one process with a directory' ? 1 : 2;
    const splitsLists = variation.splitsLists ?? (isCluster && isDefault && choose('split lists', 6) === 5);
    const size = splitsLists ? 1 + LISTS.length : isCluster && isDefault ? pick('processes', CLUSTER_SIZES) : usual;
    this.drawHosts(size, splitsLists, variation.isOnPostgres === true, pick);
    const hasPeers = isCluster && size > 1;
    this.isPlanned = variation.isPlanned ?? (hasPeers && choose('planned', 2) === 1);
    if (variation.isOnPostgres === true)
      this.variation = { ordersTransactions: choose('ordered', 2) === 1, ...variation };
    else this.variation = isDefault && hasPeers ? drawVariation(pick, this.isPlanned, splitsLists) : variation;
    for (const [name, value] of Object.entries(this.variation)) if (value) this.reached.add(`${name}: ${value}`);
    this.crashesOnReply = choose('crashes on reply', size === 1 ? 1 : 4) === 0;
    this.cpuTicks = pick('CPU time', CPU_TICKS);
    this.reached.add(this.topology);
  }

  private drawHosts(size: number, splitsLists: boolean, isInline: boolean, pick: Picker): void {
    for (const [index, name] of PROCESSES.slice(0, size).entries()) {
      // With split lists, the first process is a client, and any two hosts have all definitions.
      const lacks = splitsLists ? LISTS[index - 1] : undefined;
      const isHost = splitsLists ? index > 0 : index < 2 || pick('role', [true, false]);
      const workers = isInline ? 0 : pick('workers', [0, 0, 0, 0, 1, 2]);
      this.hosts.set(name, { role: isHost ? 'host' : 'client', workers, lacks, version: 1 });
      if (!isHost) this.reached.add('a process is only a client');
    }
  }
}

/** Under faults, the only new host can be down. */
function drawVariation(pick: Picker, isPlanned: boolean, splitsLists: boolean): Variation {
  const change = splitsLists ? undefined : pick('change', isPlanned ? CHANGES : ([undefined, 'marker'] as const));
  return {
    splitsLists,
    ...(change && { change }),
    ...(pick('long steps', [false, true]) && { stepTicks: LONG_STEP }),
    losesStore: !isPlanned && !splitsLists && pick('loses its store', [false, false, true]),
  };
}
