/** The workload settings of one run, shared by its clients and its operator. */
import type { NodeId } from '@troupe/protocol';

export interface Usage {
  /** The tick after which no new work starts. */
  readonly endsAt: number;
  readonly hasLeases: boolean;
  /** A node that only ever joins as a witness. */
  readonly witness: NodeId | undefined;
  readonly pace: Pace;
}

/** @units ticks */
export interface Pace {
  /** The longest pause between a client's answer and its next call. */
  readonly clientPauseMax: number;
  /** The longest pause between two actions of the operator. */
  readonly operatorPauseMax: number;
}
