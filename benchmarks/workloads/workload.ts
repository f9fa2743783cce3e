/** One row group of a table: what is done, how often, and which figures come of it. */
export interface Workload {
  readonly name: string;
  readonly about: string;
  /** The figures a run gives; the first is the workload's own. */
  readonly results: readonly Result[];
  /** The most operations a sample has. */
  readonly count: number;
  /** Every subject does exactly `count`, without runs before it: for sizes and for starts, where the first time is the one that matters. */
  readonly fixed?: boolean;
  /**
   * Operations after which it is warm, where that takes longer than the usual time: it does little in a second, or much of what it
   * goes through runs once for many operations. V8 compiles by the count of calls, so on a slow machine it takes longer.
   */
  readonly warmsAfter?: number;
  /** A sample is one draw of what differs from time to time: more of them are taken, for its distribution. */
  readonly isDraw?: boolean;
  /**
   * Its subjects take their samples in turn, so that a machine whose speed swings is the same for all. Only where they have nothing
   * to do between two samples: it would be done in another's.
   */
  readonly alternates?: boolean;
  /** The subject that shows how fast it could be. */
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
  | 'codec'
  | 'sim'
  | 'check'
  | 'clocks'
  | 'snapshot'
  | 'storage'
  | 'raft'
  | 'membership'
  | 'hash-ring'
  | 'dht'
  | 'pbft';

export function rate(name: string, unit: string): Result {
  return { name, unit, better: 'higher' };
}

export function cost(name: string, unit: string): Result {
  return { name, unit, better: 'lower' };
}
