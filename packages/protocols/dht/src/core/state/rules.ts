/** The decisions on which safety depends. Tests replace one at a time to show that the simulation detects the bug. */
import { assert, type NodeId } from '@troupe/protocol';
import { type Entry, mergeEntries, type Register, STAMPS_PER_TICK } from '../data/entry.ts';
import type { Context } from '../data/operations.ts';
import type { Replicas } from '../ring/placement.ts';
import { countIn, isMajority } from './quorum.ts';
import type { Pending, Quorum } from './state.ts';

/** The replaceable decisions of the core. */
export interface Rules {
  /** Whether a purge phase is complete while these members have not acknowledged it. */
  isPurgePhaseComplete(waiting: readonly NodeId[]): boolean;
  /** Whether a peer's generation shows that this member has forgotten a purge phase that it acknowledged. */
  hasMissedPurge(ours: number, theirs: number): boolean;
  /** The entry that an owner stores when it receives a hint. */
  applyHint(ours: Entry | null, hint: Entry): Entry;
  /** Whether a ring change drops the entries of a partition that this member does not hold in the new ring. */
  dropsPartition(wasOwner: boolean, hasSettled: boolean): boolean;
  /** The new owners that an operation must reach during a transition. */
  nextOwners(replicas: Replicas): readonly NodeId[] | null;
  /** Whether acknowledgements from fallbacks count toward a write's quorum. */
  countsFallbacks(quorum: Quorum): boolean;
  /** The stamp of a new write. */
  stamp(clock: number, now: number): number;
  /** Whether a coordinator collects the owners' clocks before it stamps a write. */
  collectsClocks(quorum: Quorum): boolean;
  /** What replaces a value that has expired. `null` removes the key. */
  expired(entry: Register): Entry | null;
  /** The versions that a put replaces. */
  replacedBy(context: Context): Context;
  /** Whether an operation that timed out may still take effect. */
  mayHaveEffect(pending: Pending): boolean;
  /** Whether a hint may be deleted while these owners have not acknowledged it. */
  mayDeleteHint(waiting: readonly NodeId[]): boolean;
  /** Whether a member processes a data message from a peer at this epoch. */
  acceptsEpoch(theirs: number, ours: number): boolean;
  /** A new actor for a key for which this member has none. */
  newActor(prefix: string, id: number): string;
  /** Adds a replica's answer to the result of a read. */
  mergeAnswer(merged: Entry | null, answer: Entry): Entry;
  /** The members that must pull a partition before a transition ends. */
  pullers(replicas: Replicas, hasLostData: boolean): readonly NodeId[];
  /** The members from which a partition is pulled during a transition. */
  transferSources(replicas: Replicas): readonly NodeId[];
}

/** The correct decisions. */
export const RULES: Rules = {
  isPurgePhaseComplete: (waiting) => waiting.length === 0,
  hasMissedPurge: (ours, theirs) => theirs > ours + 1,
  applyHint: mergeEntries,
  dropsPartition: (wasOwner, hasSettled) => wasOwner && hasSettled,
  nextOwners: ({ next }) => next,
  countsFallbacks: ({ isSloppy }) => isSloppy,
  stamp: (clock, now) => Math.max(clock + 1, now * STAMPS_PER_TICK),
  collectsClocks: isMajority,
  expired: ([stamp, writer, , expiresAt = 0]) => [stamp, writer, null, expiresAt],
  replacedBy: (context) => context,
  mayHaveEffect: ({ operation, phase }) => operation.kind !== 'get' && phase === 'write',
  mayDeleteHint: (waiting) => waiting.length === 0,
  acceptsEpoch: (theirs, ours) => theirs === ours,
  newActor: (prefix, id) => `${prefix}/${id.toString(36)}`,
  mergeAnswer: mergeEntries,
  pullers: ({ owners, next }, hasLostData) => next ?? (hasLostData ? owners : []),
  transferSources: ({ holders }) => holders,
};

/** Asserts that W distinct members have stored a write that is about to be acknowledged. */
export function assertWritten(rules: Rules, quorum: Quorum, stored: readonly NodeId[]): void {
  if (rules.countsFallbacks !== RULES.countsFallbacks) return;
  const { owners, needed, next, nextNeeded, fallbacks, isSloppy } = quorum;
  const hints = isSloppy ? countIn(fallbacks, stored) : 0;
  const hasQuorum = countIn(owners, stored) + hints >= needed && countIn(next, stored) + hints >= nextNeeded;
  assert(hasQuorum, 'W acknowledgements before a write succeeds');
}
