/** Inspects the members' disks: what they would find after a crash now. */
import type { NodeId } from '@troupe/protocol';
import { jointCommittedIndex } from '@troupe/quorum';
import type { NodeView } from '@troupe/sim';
import type { Configuration, Raft } from '../index.ts';

type Nodes = readonly NodeView<Raft>[];

/** Whether a quorum has voted for `id` in `term`, or has since moved to a later term. */
export function hasVotes(configuration: Configuration, id: NodeId, term: number, nodes: Nodes): boolean {
  return isQuorum(configuration, (voter) => {
    const durable = durableOf(voter, nodes);
    return durable !== undefined && (durable.term > term || (durable.term === term && durable.vote === id));
  });
}

/** Whether a quorum has the entry on disk. Witnesses count only if `withWitnesses` is set. */
export function isOnDisks(
  configuration: Configuration,
  { index, term }: { readonly index: number; readonly term: number | undefined },
  nodes: Nodes,
  withWitnesses = true,
): boolean {
  const counts = (voter: NodeId): boolean => withWitnesses || !configuration.witnesses.includes(voter);
  return isQuorum(configuration, (voter) => counts(voter) && hasDurably(durableOf(voter, nodes), index, term));
}

/** Whether the entry, or a log snapshot that covers it, is durable. */
export function hasDurably(durable: Raft['Durable'] | undefined, index: number, term: number | undefined): boolean {
  if (durable === undefined) return false;
  const { snapshot, entries } = durable;
  const base = snapshot?.lastIncludedIndex ?? 0;
  return index <= base || entries[index - base - 1]?.term === term;
}

export function durableOf(id: NodeId, nodes: Nodes): Raft['Durable'] | undefined {
  return nodes.find((node) => node.id === id)?.durable;
}

export function isQuorum({ voters, outgoing }: Configuration, counts: (voter: NodeId) => boolean): boolean {
  return jointCommittedIndex(voters, outgoing, (voter) => (counts(voter) ? 1 : 0)) >= 1;
}
