/** The decisions that safety and progress depend on. A test can replace one, to confirm that a checker notices. */
import type { Ballot, Roles } from '../roles.ts';
import { chosenPrefix, type Entry, type PaxosDurable, type Slot, type Watermark } from './log.ts';

/** The decisions of a Multi-Paxos node that a test can replace with a known mistake. */
export interface Rules {
  /** Whether an acceptor takes part in a ballot. */
  admits(ballot: Ballot, promised: Ballot): boolean;
  /** Whether a vote in a promise replaces the one that the proposer has collected for that slot. */
  supersedes(vote: Entry, collected: Entry | undefined): boolean;
  /** The number of promises that complete phase 1. */
  promisesNeeded(roles: Roles): number;
  /** Whether a proposer knows enough chosen slots to lead. */
  hasCaughtUp(chosen: Slot, mustLearn: Slot): boolean;
  /** Whether a new leader proposes a no-op in a slot without votes. */
  fillsGaps(): boolean;
  /** Whether a log snapshot that a node has begun to fetch, and the slots after it, are kept for that node. */
  retainsForCatchUp(): boolean;
  /** The slots that a watermark proves to be chosen. */
  chosenPrefix(log: PaxosDurable, watermark: Watermark): Slot;
  /** Whether a linearizable read may run. */
  mayRead(confirmations: number, quorum: number, chosen: Slot, recovered: Slot): boolean;
}

/** The correct decisions. */
export const RULES: Rules = {
  admits: (ballot, promised) => ballot >= promised,
  supersedes: (vote, collected) => collected === undefined || vote.ballot > collected.ballot,
  promisesNeeded: ({ phase1Quorum }) => phase1Quorum,
  hasCaughtUp: (chosen, mustLearn) => chosen >= mustLearn,
  fillsGaps: () => true,
  retainsForCatchUp: () => true,
  chosenPrefix,
  mayRead: (confirmations, quorum, chosen, recovered) => confirmations >= quorum && chosen >= recovered,
};
