/** What Paxos and PBFT contribute to a member change. A *stop* in the log ends an *epoch*, and names the next members. */
import type { ErrorCode, NodeId } from '@troupe/protocol';
import { createError, type RequestOptions } from '@troupe/service-kit';
import type { AnyLauncher } from '@troupe/service-kit/internal';

/** The members between two changes. The founders are those of epoch 0. */
export interface Epoch {
  readonly epoch: number;
  readonly nodes: readonly NodeId[];
  /** The nodes that do not vote. */
  readonly learners?: readonly NodeId[];
}

/**
 * A `voter` is a member of the epoch, and has its state. A `candidate` has a new store, and is ready to be added. The
 * store of a `retired` member must not vote again.
 */
export type Standing = 'unresponsive' | 'behind' | 'candidate' | 'voter' | 'retired';

/** The members that this process runs. */
export interface LocalMembers<E> {
  readonly launcher: AnyLauncher;
  /** Starts a stopped member on a new store, which never votes in `current` or earlier. */
  join(member: NodeId, node: string | undefined, current: E): Promise<void>;
  /** Called when a member has been started or stopped. */
  onChanged(member: NodeId): void;
  /** Called for a removed member that has stopped. */
  onRemoved?(member: NodeId): Promise<void>;
}

/** Replaces a running member in one change, which lists a new key for it. */
export interface Rekeying {
  /** Makes the next key of a member of this process, unless it has one. */
  begin(member: NodeId): Promise<void>;
  /** Gives a member of this process a new store, if a change has listed its next key. */
  finish(member: NodeId, node: string | undefined): Promise<void>;
  isFinishing(member: NodeId): boolean;
  /** The epoch that first listed the member's current key, or 0 if the handle does not know an earlier one. */
  joinedIn(member: NodeId): number;
}

/** The steps of a member change that differ between the protocols. */
export interface EpochProtocol<E extends Epoch> {
  /** Whether the processes do not trust each other, so that each gives only the consent of its own member. */
  readonly isByzantine: boolean;
  readonly otherMachine: ErrorCode;
  /** Absent in an attached handle. */
  readonly local: LocalMembers<E> | undefined;
  /** Absent if a replacement removes the member, and adds it again. */
  readonly rekeying?: Rekeying;
  spansProcesses(): boolean;
  /** The answers that this many members need, or Infinity if they are too few. */
  quorumOf(members: number): number;
  /** Returns the epoch of a linearizable read. */
  current(options: RequestOptions): Promise<E>;
  /** Returns what a member believes, without the help of the others. */
  viewOf(member: NodeId): Promise<(Epoch & { readonly isCandidate: boolean }) | undefined>;
  standingOf(member: NodeId, current: E): Promise<Standing>;
  /** Checks the settings, before anything is asked. @throws TROUPE_SERVICE_UNSUPPORTED, TROUPE_OPTION_INVALID */
  mustSupport?(joiner: NodeId | undefined): void;
  /** Checks once for each call that the group could finish a change. @throws (rejects) TROUPE_SERVICE_UNSUPPORTED */
  mustBeAbleToStop(current: E, options: RequestOptions): Promise<void>;
  /**
   * Tries once to end the epoch. Returns what prevents that, if it is known.
   *
   * @param joiner the member with a new store, if there is one
   */
  stop(
    current: E,
    nodes: readonly NodeId[],
    joiner: NodeId | undefined,
    options: RequestOptions,
  ): Promise<string | undefined>;
}

/** Returns the error for a group that cannot change its members. */
export const unsupportedChange = (name: string, why: string, advice: string): Error =>
  createError('TROUPE_SERVICE_UNSUPPORTED', `Cannot change the members of '${name}': ${why}. ${advice}`, { name });
