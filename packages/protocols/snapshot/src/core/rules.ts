/** The decisions that a snapshot's consistency depends on. */
import { clonePlain, type NodeId } from '@troupe/protocol';
import type { SnapshotState } from './state.ts';

/**
 * The decisions that a snapshot's consistency depends on, one function each. Tests replace one to inject a bug and
 * check that it is detected. Production code must use `RULES`.
 * @internal
 */
export interface SnapshotRules {
  /** Copies recorded data, so that the running core cannot change it. */
  copy<T>(state: T): T;
  /** Whether the channel of the first marker is recorded as empty. Its earlier messages have already been handled. */
  isFirstChannelClosed(): boolean;
  /** The key under which a recording is stored. Each snapshot needs its own. */
  keyOf(id: string): string;
  /** Whether a node records its state again for each concurrent snapshot. */
  recordsAgain(state: SnapshotState): boolean;
  /** Returns a snapshot id that has never been used. */
  nextId(state: SnapshotState): string;
  /**
   * Whether to check for completion right after recording. A node with no inbound channels is complete at that point.
   */
  isDoneAtOnce(): boolean;
  /** The nodes that no marker reaches, and that the initiator must therefore start directly. */
  toBeBegun(state: SnapshotState): readonly NodeId[];
  /** The nodes whose parts the initiator waits for. */
  expectedParts(state: SnapshotState): readonly NodeId[];
  /**
   * Whether the snapshot includes a node's messages to itself, its timers, its persists in flight and its held sends.
   */
  recordsItself(): boolean;
  /** Whether a node's restart aborts the snapshots in progress. */
  mindsRestarts(): boolean;
}

/** The correct `SnapshotRules`, which `withSnapshots` uses by default. */
export const RULES: SnapshotRules = {
  copy: (state) => clonePlain(state),
  isFirstChannelClosed: () => true,
  keyOf: (id) => id,
  recordsAgain: () => true,
  nextId: (state) => `${state.self}/${state.incarnation}/${state.nextNumber++}`,
  isDoneAtOnce: () => true,
  toBeBegun: ({ topology }) => topology.unreachable,
  expectedParts: ({ topology }) => topology.nodes,
  recordsItself: () => true,
  mindsRestarts: () => true,
};
