/**
 * The roles, quorums and ballot numbers that both forms of Paxos share.
 *
 * @paper Howard, Malkhi, Spiegelman: Flexible Paxos: Quorum intersection revisited (2016)
 */
import { assertOption, type NodeId, sortedIds } from '@troupe/protocol';

/** A ballot number. Each belongs to one node, and 0 is lower than every ballot. */
export type Ballot = number;

/** The nodes of a group and their roles. All nodes must use the same values, apart from `self`. */
export interface RoleOptions {
  /** The id of this node. */
  readonly self: NodeId;
  /** All nodes. Every node is a learner. */
  readonly nodes: readonly NodeId[];
  /** The nodes that vote. @default nodes */
  readonly acceptors?: readonly NodeId[];
  /** The nodes that may start ballots. @default the acceptors */
  readonly proposers?: readonly NodeId[];
  /** The number of promises that a proposer needs. @default the smallest number that intersects every phase 2 quorum */
  readonly phase1Quorum?: number;
  /** The number of votes that choose a value. @default a majority, or the smallest number that `phase1Quorum` allows */
  readonly phase2Quorum?: number;
}

/** Validated `RoleOptions`, with sorted lists. */
export type Roles = Required<RoleOptions>;

/**
 * Validates the roles and fills in the defaults.
 *
 * @throws TROUPE_CORE_OPTIONS if a role names an unknown node, or if the quorums need not intersect
 */
export function rolesOf(options: RoleOptions): Roles {
  const { self } = options;
  const nodes = sortedIds(options.nodes);
  assertOption(nodes.includes(self), 'options.nodes to include options.self', { self, nodes });
  const subset = (name: string, ids: readonly NodeId[]): NodeId[] => {
    const isValid = Array.isArray(ids) && ids.length > 0 && ids.every((id) => nodes.includes(id));
    assertOption(isValid, `${name} to list at least one of the nodes ${nodes.join(', ')}`, ids);
    return sortedIds(ids);
  };
  const acceptors = subset('acceptors', options.acceptors ?? nodes);
  const proposers = subset('proposers', options.proposers ?? acceptors);
  const count = acceptors.length;
  const { phase2Quorum = count + 1 - (options.phase1Quorum ?? Math.ceil(count / 2)) } = options;
  const { phase1Quorum = count + 1 - phase2Quorum } = options;
  const quorums = { phase1Quorum, phase2Quorum };
  assertOption(
    [phase1Quorum, phase2Quorum].every((size) => Number.isInteger(size) && size >= 1 && size <= count),
    `phase1Quorum and phase2Quorum to be integers from 1 to ${count}`,
    quorums,
  );
  assertOption(
    phase1Quorum + phase2Quorum > count,
    `phase1Quorum + phase2Quorum to exceed the number of acceptors, ${count}`,
    quorums,
  );
  return { self, nodes, acceptors, proposers, ...quorums };
}

/** Returns a ballot of this node that is higher than `seen`. */
export function ballotAbove({ self, nodes }: Roles, seen: Ballot): Ballot {
  return (Math.floor(seen / nodes.length) + 1) * nodes.length + nodes.indexOf(self);
}

/** Counts the acceptors among distinct nodes. */
export function acceptorsIn({ acceptors }: Roles, nodes: Iterable<NodeId>): number {
  let count = 0;
  for (const node of nodes) if (acceptors.includes(node)) count++;
  return count;
}

/** Whether a value is valid as a ballot, a slot or a size. */
export const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0;
