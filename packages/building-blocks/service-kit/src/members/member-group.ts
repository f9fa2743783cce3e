/** The interface that a replication protocol implements so that the members of its services can change. */
import type { ErrorCode } from '@troupe/protocol';
import type { RequestOptions } from '../request-options.ts';
import type { ReplicaComparison } from './replica-comparison.ts';

/** A learner receives the data but does not vote. A witness votes but keeps no data. */
export type MemberRole = 'voter' | 'learner' | 'witness';

/** The options of `addMember` and `replaceMember`. */
export interface AddMemberOptions extends RequestOptions {
  /**
   * The thread that runs a member of this process.
   *
   * @default the member's thread in the options of `start`, or the thread with the member's name
   */
  readonly node?: string;
}

/** One replicated group of a service. Every change can be repeated after a failure. */
export interface MemberGroup {
  readonly name: string;
  /** Whether each member runs in a process of its own. */
  readonly spansProcesses: boolean;
  /** @internal Whether a change needs the same call in a quorum of the members' processes. */
  readonly needsQuorumOfCalls?: boolean;
  /** @internal The code of the error for a process with another machine. @default 'TROUPE_RAFT_OTHER_MACHINE' */
  readonly otherMachine?: ErrorCode;
  /** Whether this handle can start the member. @throws TROUPE_NODE_UNKNOWN if it lacks the member's thread */
  canStart(member: string, node: string | undefined): boolean;
  /** Returns the members that a majority has confirmed. */
  list(options: RequestOptions): Promise<Map<string, MemberRole>>;
  /**
   * Starts the member in this process with an empty store, and adds it. A member that has its role keeps a usable store.
   *
   * @param role by default, the role that the member has or had before its replacement. A new member becomes a voter.
   */
  add(member: string, options: AddMemberOptions, role?: 'voter'): Promise<void>;
  /** @internal Returns the role that `add` will give the member in its own process, after setting it to `role`. */
  prepareInvitation?(member: string, options: RequestOptions, role?: 'voter'): Promise<MemberRole>;
  /** @internal Does a whole addition or replacement, also that of another process's member. */
  admit?(member: string, options: AddMemberOptions, replaces: boolean): Promise<void>;
  /** @internal Compares the states of the members. */
  compare?(options?: RequestOptions): Promise<ReplicaComparison>;
  /**
   * Removes the member, and stops it if this process runs it. Returns whether it was a member.
   *
   * @param returns whether the member will be added again. The group is not healthy until then.
   */
  remove(member: string, options: RequestOptions, returns?: boolean): Promise<boolean>;
  /** Whether the member answers. */
  isRunning?(member: string): Promise<boolean>;
}
