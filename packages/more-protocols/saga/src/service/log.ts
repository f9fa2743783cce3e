/** The storage interface of an orchestrator. */
import type { SagaRecord } from '../index.ts';

/** An encoded saga, or `null` to remove the saga with this id. */
export type EncodedWrite = readonly [id: string, saga: Uint8Array | null];

/** The log's contents at the start of an epoch. */
export interface Claim {
  readonly epoch: number;
  readonly sagas: Map<string, SagaRecord>;
}

/** The log of one orchestrator. Calls do not overlap. After a rejection, `release` and `claim` come next. */
export interface SagaLog {
  /** Takes over the log and reads it. Resolves with undefined if another orchestrator holds it. */
  claim(): Promise<Claim | undefined>;
  /**
   * Stores the writes durably. Resolves with false, and stores nothing, if another orchestrator has taken over.
   *
   * @param leaseMin Keeps the log for at least this many milliseconds, or until the next write.
   */
  write(writes: readonly EncodedWrite[], leaseMin: number): Promise<boolean>;
  /** Lets another orchestrator take over. It does nothing if the log is not claimed. */
  release(): Promise<void>;
  /** Bounds the wait for the calls that are still to come, because the orchestrator is stopping. */
  stopSoon?(): void;
  /** Returns the error for a new saga while the log is out of memory. Started sagas can still be written. */
  memoryError?(): Error | undefined;
  /** If set, `write` must be called this often to keep the log, even with no writes. @units milliseconds */
  readonly renewEvery?: number;
}

/** A log that stores nothing. The sagas exist only in the orchestrator's memory. */
export const NO_LOG: SagaLog = {
  claim: async () => ({ epoch: 1, sagas: new Map() }),
  write: async () => true,
  release: async () => {},
};
