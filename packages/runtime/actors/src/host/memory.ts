/** @internal How close a node is to running out of memory. At `high`, health degrades. At `full`, stores stop growing. */
export interface MemoryReading {
  /** Only a strict reading can be `full`. */
  readonly level: 'ok' | 'high' | 'full';
  readonly isStrict?: boolean;
  /** The scarcer of the thread's heap and the memory of the process's container. */
  readonly resource: 'heap' | 'container';
  /** @units bytes */
  readonly used: number;
  /** @units bytes */
  readonly limit: number;
}

/**
 * @internal Measures a node's memory. It takes some microseconds, but near a limit it may first collect garbage.
 *
 * @param reserve the bytes outside the heap that the caller will need later, such as for a snapshot
 * @param isStrict the program's default, which the environment variable TROUPE_MEMORY_GUARD overrides
 */
export type MemoryGauge = (reserve: number, isStrict: boolean) => MemoryReading;
