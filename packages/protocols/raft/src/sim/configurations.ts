/** Which configuration is in force, and which may follow it, according to the papers and independently of the core. */
import type { NodeId } from '@troupe/protocol';
import type { Configuration, RaftState } from '../index.ts';

/** Returns the last configuration in the log, committed or not. */
export function configurationInLog({ durable, volatile, bootstrap }: RaftState): Configuration {
  const entry = durable.log.entries.findLast((each) => each.kind === 'configuration');
  if (entry !== undefined) return entry.data;
  return durable.snapshot?.configuration ?? volatile.configurations[0]?.configuration ?? bootstrap;
}

export function isVoter(state: RaftState, id: NodeId): boolean {
  return isVoterOf(configurationInLog(state), id);
}

export function isVoterOf({ voters, outgoing }: Configuration, id: NodeId): boolean {
  return voters.includes(id) || outgoing.includes(id);
}

/** A change adds or removes one voter, enters a joint configuration, or leaves one. */
export function mayFollow(before: Configuration, after: Configuration): boolean {
  const equal = (some: readonly NodeId[], more: readonly NodeId[]) => some.join() === more.join();
  if (before.outgoing.length > 0) return after.outgoing.length === 0 && equal(before.voters, after.voters);
  if (after.outgoing.length > 0) return equal(before.voters, after.outgoing);
  const gone = before.voters.filter((node) => !after.voters.includes(node)).length;
  const come = after.voters.filter((node) => !before.voters.includes(node)).length;
  return gone + come <= 1;
}
