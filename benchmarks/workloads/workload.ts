/** A benchmark: what it does, how many operations it runs, and which results it produces. */
export interface Workload {
  readonly name: string;
  readonly about: string;
  /** The figures that a run produces. The first is the main one. */
  readonly results: readonly Result[];
  /** The maximum number of operations per sample. */
  readonly count: number;
  /** Whether every subject runs exactly `count` operations, with no warm-up runs. Used for sizes and startup times. */
  readonly fixed?: boolean;
  /**
   * The number of operations needed to warm up, if the usual warm-up time is too short. V8 optimizes by call count, so
   * slow operations and code that runs once per batch need longer.
   */
  readonly warmsAfter?: number;
  /** Whether each sample is a single random observation. More samples are then taken, to show the distribution. */
  readonly isDraw?: boolean;
  /** The most samples to take, for a workload whose samples are so long that each needs a turn of its own. */
  readonly samplesMax?: number;
  /** Whether preparing it takes so long that a quick run skips it, unless `--workload` names it. */
  readonly isSlow?: boolean;
  /** The subject that gives the upper bound for this workload. */
  readonly limit?: string;
}

export interface Result {
  readonly name: string;
  readonly unit: string;
  readonly better: 'higher' | 'lower';
}

export type SuiteName =
  | 'local'
  | 'spawn'
  | 'threads'
  | 'tasks'
  | 'payloads'
  | 'codec'
  | 'savina'
  | 'sim'
  | 'check'
  | 'clocks'
  | 'snapshot'
  | 'storage'
  | 'raft'
  | 'membership'
  | 'hash-ring'
  | 'dht'
  | 'pbft'
  | 'paxos'
  | 'lock'
  | 'saga'
  | 'workflow'
  | 'commit'
  | 'cluster'
  | 'entities'
  | 'queue'
  | 'idle';

export function rate(name: string, unit: string): Result {
  return { name, unit, better: 'higher' };
}

export function cost(name: string, unit: string): Result {
  return { name, unit, better: 'lower' };
}
