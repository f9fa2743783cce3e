/** The state of one run: its services and settings, and what their clients have seen. */

import type { Placement, Settings, Workload } from './workload.ts';

export const PROCESSES: readonly string[] = [...'abcdefghi'];
/** Three members are the usual case, and the cost of a run grows with their square. */
const SIZES = [...Array<number>(16).fill(3), 1, 2, 4, 5, 6, 7, 8, 9];
const LARGE_LENGTHS = [0, 0, 20_000, 150_000];
/** Shorter than the defaults, so that a short fault also makes nodes go down and processes be evicted. */
const SHORT_TIMEOUTS = { peerTimeout: 1_500, evictAfter: 3_000 };

/** What an operator has given a process by mistake. */
export interface Mistake {
  readonly kind: 'an older copy' | 'a wrong volume' | 'another machine';
  readonly process: string;
  /** The message of the error that has rejected its start. */
  advice?: string;
}

/** The `observed` value of the simulation. */
export class Run {
  readonly settings: Settings;
  /** Whether the power sometimes fails at the moment of a reply. */
  readonly crashesOnReply: boolean;
  readonly workloads: readonly Workload[];
  /** Whether the run has a rolling restart, and no faults. */
  isPlanned = false;
  /** The process that gets no new calls, because it is next in the rolling restart. */
  draining: string | undefined = undefined;
  /** The process of each unanswered call. */
  readonly callsInFlight: string[] = [];
  /** The first call that failed during the rolling restart. */
  failedAsPlanned: string | undefined = undefined;
  /** The first health report that stayed bad without faults, or good while calls failed. */
  wrongHealth: string | undefined = undefined;
  /** Whether no disk has been lost or replaced so far. */
  hasAllDisks = true;
  readonly clusterTimeouts: Partial<typeof SHORT_TIMEOUTS>;
  /** The `sometimes` conditions that have held. */
  readonly reached = new Set<string>();
  /** The first error that no valid request should cause. */
  unexpectedError: string | undefined = undefined;
  /** The first operation that did not succeed after the faults had ended. */
  stalled: string | undefined = undefined;
  /** The first restored backup that did not show one moment. */
  tornBackup: string | undefined = undefined;
  /** The first comparison that found replicas with different states. */
  differingReplicas: string | undefined = undefined;
  /** The errors with which a start has failed. */
  readonly startErrors = new WeakSet<object>();
  /** The errors that have rejected a mistake. */
  readonly rejections = new WeakSet<object>();
  /** Set until the operator has corrected it. */
  mistake: Mistake | undefined = undefined;
  /** The process that has or had a wrong volume. */
  foreignProcess: string | undefined = undefined;
  /** The first mistake that was not rejected. */
  admitted: string | undefined = undefined;
  /** Set while a group that was reported as healthy must serve without one member. */
  memberLoss: { readonly description: string; readonly ended: Promise<void> } | undefined = undefined;
  /** Whether the scenario has ended. */
  isFinished = false;
  /** The process that has lost its disk, and now starts with `storage.join`. */
  replaced: string | undefined = undefined;
  /** The thread of each member, if one process runs them all. Undefined in a cluster. */
  threads: Readonly<Record<string, string>> | undefined = undefined;
  /** Whether services keep their data in one local store, if they can. */
  isLocal = false;
  /** Whether an operator changes the members of the services. */
  changesMembers = false;
  /** The backup from which each restored service starts. */
  readonly restored = new Map<Workload, string>();
  readonly #histories = new Map<string, unknown>();

  /** Chooses one service, or sometimes two. */
  constructor(candidates: readonly Workload[], choose: (label: string, n: number) => number, isCluster: boolean) {
    const count = choose('second service', 6) === 5 ? 2 : 1;
    const chosen = Array.from({ length: count }, () => candidates[choose('service', candidates.length)] as Workload);
    const isResized = isCluster && chosen.every(({ hasAnySize }) => hasAnySize === true);
    const processes = isResized ? PROCESSES.slice(0, SIZES[choose('processes', SIZES.length)]) : undefined;
    this.workloads = Array.from(new Set(chosen), (each) => ({ ...each, processes: processes ?? each.processes }));
    for (const workload of this.workloads) this.#histories.set(workload.name, workload.history());
    const threads = choose('threads', 3);
    this.settings = {
      hasWorker: threads > 0,
      node: threads === 2 ? 'n1' : 'main',
      largeLength: LARGE_LENGTHS[choose('large values', LARGE_LENGTHS.length)] as number,
      attachesEarly: choose('early attach', 3) === 2,
      authentication: choose('signed', 3) === 2 ? 'signed' : 'mac',
    };
    this.clusterTimeouts = choose('short timeouts', 4) === 0 ? {} : SHORT_TIMEOUTS;
    this.crashesOnReply = choose('crashes on reply', 3) === 2;
  }

  processesOf({ processes }: Workload): readonly string[] {
    return this.threads === undefined ? processes : ['a'];
  }

  /** Returns the options with which a process now starts a service. */
  placementOf(workload: Workload, process: string): Placement {
    const { threads } = this;
    const restore = this.restored.get(workload);
    const storage = {
      directory: `${restore === undefined ? 'data' : 'restored'}/${workload.name}`,
      create: true,
      ...(restore !== undefined && { restore }),
      ...(this.replaced === process && { join: true }),
    } as const;
    if (threads === undefined) return { processes: workload.processes, node: this.settings.node, storage };
    if (this.isLocal && workload.canBeLocal === true) return { storage };
    return { nodes: Object.fromEntries(workload.processes.map((name) => [name, threads[name] as string])), storage };
  }

  /** Returns undefined if the run does not have this service. */
  historyOf(workload: Workload): unknown {
    return this.#histories.get(workload.name);
  }
}
