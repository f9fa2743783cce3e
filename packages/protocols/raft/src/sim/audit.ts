/**
 * Checks the members' logs against Raft's properties (figure 3) after each event. It checks only what has changed.
 * Entries are immutable, so a log with the same length, base and last entry is unchanged.
 */
import { fingerprint, type NodeId } from '@troupe/protocol';
import type { NodeView } from '@troupe/sim';
import type { Configuration, Entry, Raft, RaftState } from '../index.ts';
import { configurationInLog, mayFollow } from './configurations.ts';
import { durableOf, hasDurably, hasVotes, isOnDisks, isQuorum } from './disks.ts';
import { EntryRegister } from './entry-register.ts';
import type { RaftObserved } from './observer.ts';

export const AUDITED_PROPERTIES = [
  'election safety',
  'leader append-only',
  'log matching',
  'leader completeness',
  'state machine safety',
  'what counts is on disk',
  'commits are of the term of their leader',
  'configurations follow one another',
  'nothing goes back',
  'a lease keeps others from office',
] as const;

export type AuditedProperty = (typeof AUDITED_PROPERTIES)[number];

/** The last observed state of one incarnation of a node. */
interface Seen {
  readonly state: RaftState;
  steps: number;
  base: number;
  entries: Entry[];
  term: number;
  role: string;
  commitIndex: number;
  lastApplied: number;
  /** For a leader, the `matchIndex` of each peer. */
  readonly matches: Map<NodeId, number>;
}

interface Committed {
  readonly term: number;
  /** The term in which it was seen to be committed. */
  readonly in: number;
}

export class LogAudit {
  /** The first violation of each property. */
  readonly #broken: Map<string, string>;
  readonly #reached: Set<string>;
  readonly #seen: Seen[] = [];
  readonly #leaders = new Map<number, NodeId>();
  readonly #entries = new EntryRegister();
  readonly #committed: Committed[] = [];
  #configuration: Configuration | undefined;
  readonly #hasPast: boolean;

  /**
   * Records its findings in `broken` and `reached`. Without `hasPast` it sees a single state, in which entries may have
   * been committed long ago.
   */
  constructor({ broken, reached }: Pick<RaftObserved, 'broken' | 'reached'>, hasPast = true) {
    this.#broken = broken;
    this.#reached = reached;
    this.#hasPast = hasPast;
  }

  inspect(nodes: readonly NodeView<Raft>[]): void {
    for (let at = 0; at < nodes.length; at++) {
      const node = nodes[at] as NodeView<Raft>;
      if (!node.isUp) continue;
      const seen = this.#seenOf(at, node.state);
      if (seen.steps === node.steps) continue;
      seen.steps = node.steps;
      this.#check(node, seen, nodes);
    }
  }

  /**
   * Checks a read that was just answered from a lease: no member may lead a later term, and no quorum may be free to
   * elect one. The second check is needed because a slightly overlong lease usually ends before an election does.
   * @paper Ongaro's thesis §6.4.1
   */
  checkLease(node: NodeId, nodes: readonly NodeView<Raft>[]): void {
    const { durable, volatile } = (nodes.find(({ id }) => id === node) as NodeView<Raft>).state;
    const { term } = durable;
    const free = nodes.flatMap(({ id, isUp, state }) =>
      isUp && id !== node && !state.volatile.isLeaderRecent ? [id] : [],
    );
    const configuration = volatile.configurations.at(-1)?.configuration;
    if (configuration && isQuorum(configuration, (voter) => free.includes(voter)))
      this.#break(
        'a lease keeps others from office',
        `${node} answers by its lease of term ${term}, and ${free.join(', ')} are free to vote`,
      );
    const other = nodes.find(
      ({ isUp, state }) => isUp && state.volatile.role === 'leader' && state.durable.term > term,
    );
    if (other !== undefined)
      this.#break(
        'a lease keeps others from office',
        `${node} answers by its lease of term ${term}, and ${other.id} leads term ${other.state.durable.term}`,
      );
  }

  /** A new incarnation starts with a blank record. */
  #seenOf(at: number, state: RaftState): Seen {
    const known = this.#seen[at];
    if (known?.state === state) return known;
    const matches = new Map<NodeId, number>();
    const seen = { state, steps: -1, base: 0, entries: [], term: 0, role: '', commitIndex: 0, lastApplied: 0, matches };
    this.#seen[at] = seen;
    return seen;
  }

  #check(node: NodeView<Raft>, seen: Seen, nodes: readonly NodeView<Raft>[]): void {
    const { state } = node;
    const { durable, volatile } = state;
    this.#checkLog(node, seen);
    if (volatile.role !== 'leader' && seen.role === 'leader') seen.matches.clear();
    const becameLeader = volatile.role === 'leader' && (seen.role !== 'leader' || seen.term !== durable.term);
    if (becameLeader) this.#checkLeader(node, nodes);
    this.#checkMonotonic(node, seen);
    if (volatile.commitIndex > seen.commitIndex) this.#checkCommits(node, seen.commitIndex, nodes);
    if (state.leadership !== null) this.#checkAcknowledgements(node, seen, nodes);
    seen.term = durable.term;
    seen.role = volatile.role;
    seen.commitIndex = volatile.commitIndex;
    seen.lastApplied = volatile.lastApplied;
  }

  /** Checks that the term, the commit index and the applied index never decrease. */
  #checkMonotonic({ id, state }: NodeView<Raft>, seen: Seen): void {
    const { durable, volatile } = state;
    if (durable.term < seen.term)
      this.#break('nothing goes back', `${id} went from term ${seen.term} to ${durable.term}`);
    if (volatile.commitIndex < seen.commitIndex)
      this.#break(
        'nothing goes back',
        `the commit index of ${id} went from ${seen.commitIndex} to ${volatile.commitIndex}`,
      );
    if (volatile.lastApplied < seen.lastApplied)
      this.#break('nothing goes back', `${id} had applied ${seen.lastApplied}, and now ${volatile.lastApplied}`);
    if (volatile.lastApplied > volatile.commitIndex)
      this.#break(
        'state machine safety',
        `${id} applied ${volatile.lastApplied}, beyond its commit index ${volatile.commitIndex}`,
      );
  }

  #checkLog(node: NodeView<Raft>, seen: Seen): void {
    const { base, entries } = node.state.durable.log;
    const { length } = entries;
    const before = seen.entries;
    if (base.index === seen.base && length === before.length && entries[length - 1] === before[length - 1]) return;
    const shift = base.index - seen.base;
    let from = length;
    while (from > 0 && entries[from - 1] !== before[from - 1 + shift]) from--;
    const oldLast = seen.base + before.length;
    const firstNew = base.index + from + 1;
    if (firstNew <= oldLast) {
      this.#reached.add('entries are truncated');
      const { durable, volatile } = node.state;
      if (seen.role === 'leader' && volatile.role === 'leader' && seen.term === durable.term)
        this.#break('leader append-only', `${node.id} leads term ${seen.term}, and dropped its entry ${firstNew}`);
    }
    let previousTerm: number = from === 0 ? base.term : (entries[from - 1] as Entry).term;
    for (let at = from; at < length; at++) {
      const entry = entries[at] as Entry;
      const objection = this.#entries.objectionTo(node, base.index + at + 1, entry, previousTerm);
      if (objection !== undefined) this.#break('log matching', objection);
      if (entry.kind === 'configuration') this.#checkChange(node, base.index + at + 1, entry.term);
      previousTerm = entry.term;
    }
    const inForce = node.state.volatile.configurations.at(-1)?.configuration;
    const last = configurationInLog(node.state);
    if (inForce !== last && fingerprint(inForce) !== fingerprint(last))
      this.#break(
        'configurations follow one another',
        `${node.id} uses ${JSON.stringify(inForce)}, and its log ends with ${JSON.stringify(last)}`,
      );
    seen.base = base.index;
    before.length = 0;
    for (const entry of entries) before.push(entry);
  }

  /** Membership changes happen one at a time, and only after the leader has committed an entry of its term. */
  #checkChange({ id, state }: NodeView<Raft>, index: number, term: number): void {
    const { durable, volatile } = state;
    const { log } = durable;
    if (volatile.role !== 'leader' || term !== durable.term) return;
    const { commitIndex } = volatile;
    const there = commitIndex === log.base.index ? log.base.term : log.entries[commitIndex - log.base.index - 1]?.term;
    if (there !== term)
      this.#break(
        'configurations follow one another',
        `${id} changes members at ${index} before it has committed an entry of term ${term}`,
      );
    for (let at = commitIndex - log.base.index; at < index - log.base.index - 1; at++)
      if (log.entries[at]?.kind === 'configuration')
        this.#break(
          'configurations follow one another',
          `${id} changes members at ${index}, while another change is in progress`,
        );
  }

  /** A new leader must have a quorum of durable votes, and every committed entry. */
  #checkLeader({ id, state }: NodeView<Raft>, nodes: readonly NodeView<Raft>[]): void {
    const { term } = state.durable;
    const configuration = configurationInLog(state);
    if (!hasVotes(configuration, id, term, nodes))
      this.#break(
        'what counts is on disk',
        `${id} leads term ${term} without the votes of a quorum of ${configuration.voters} on disk`,
      );
    const known = this.#leaders.get(term);
    if (known !== undefined && known !== id)
      this.#break('election safety', `${id} leads term ${term}, which ${known} has led`);
    this.#leaders.set(term, id);
    if (state.volatile.configurations.at(-1)?.configuration.outgoing.length !== 0 && this.#leaders.size > 1)
      this.#reached.add('the leader changes while the configuration is joint');
    for (let index = 1; index < this.#committed.length; index++) this.#demandCommitted(id, state, index);
  }

  #demandCommitted(id: NodeId, state: RaftState, index: number): void {
    const committed = this.#committed[index];
    const { log, term } = state.durable;
    if (committed === undefined || committed.in >= term || index < log.base.index) return;
    const there = index === log.base.index ? log.base.term : log.entries[index - log.base.index - 1]?.term;
    if (there !== committed.term)
      this.#break(
        'leader completeness',
        `${id} leads term ${term} without entry ${index} of term ${committed.term}, which was committed in term ${committed.in}`,
      );
  }

  #checkCommits(node: NodeView<Raft>, from: number, nodes: readonly NodeView<Raft>[]): void {
    const { id, state } = node;
    const { durable, volatile } = state;
    const { log } = durable;
    if (volatile.commitIndex > log.base.index + log.entries.length)
      this.#break(
        'state machine safety',
        `${id} considers ${volatile.commitIndex} committed, beyond the end of its log`,
      );
    const known = this.#committed.length - 1;
    for (let index = Math.max(from, log.base.index) + 1; index <= volatile.commitIndex; index++) {
      const entry = log.entries[index - log.base.index - 1];
      if (entry === undefined) continue;
      const committed = this.#committed[index];
      if (committed === undefined) this.#commit(index, entry, durable.term);
      else if (committed.term !== entry.term)
        this.#break(
          'state machine safety',
          `${id} committed entry ${index} of term ${entry.term}, but another member committed one of term ${committed.term}`,
        );
    }
    if (volatile.commitIndex <= known) return;
    if (volatile.role === 'leader') this.#demandQuorum(node, nodes);
    for (const other of nodes) {
      if (!other.isUp || other.state.volatile.role !== 'leader' || other.state.durable.term <= durable.term) continue;
      for (let index = known + 1; index <= volatile.commitIndex; index++)
        this.#demandCommitted(other.id, other.state, index);
    }
  }

  #commit(index: number, entry: Entry, term: number): void {
    this.#committed[index] = { term: entry.term, in: term };
    if (entry.kind !== 'configuration') return;
    const before = this.#configuration;
    this.#configuration = entry.data;
    if (entry.data.outgoing.length > 0) this.#reached.add('a joint configuration is committed');
    if (before !== undefined && !mayFollow(before, entry.data))
      this.#break(
        'configurations follow one another',
        `${JSON.stringify(before)} is followed by ${JSON.stringify(entry.data)}`,
      );
  }

  /** Checks the disks themselves, not what members believe. */
  #demandQuorum({ id, state }: NodeView<Raft>, nodes: readonly NodeView<Raft>[]): void {
    const { commitIndex } = state.volatile;
    const { log } = state.durable;
    const configuration = configurationInLog(state);
    const term = commitIndex === log.base.index ? log.base.term : log.entries[commitIndex - log.base.index - 1]?.term;
    if (this.#hasPast && term !== state.durable.term)
      this.#break(
        'commits are of the term of their leader',
        `${id} leads term ${state.durable.term}, and committed ${commitIndex} of term ${term} by counting`,
      );
    const committed = { index: commitIndex, term };
    if (!isOnDisks(configuration, committed, nodes))
      this.#break(
        'what counts is on disk',
        `${id} committed ${commitIndex}, which is not on the disks of a quorum of ${configuration.voters}`,
      );
    if (configuration.witnesses.length > 0 && !isOnDisks(configuration, committed, nodes, false))
      this.#reached.add('a witness makes up a quorum');
  }

  /**
   * Every entry that the leader counts as acknowledged must be on the peer's disk, unless the peer has moved to a later
   * term.
   */
  #checkAcknowledgements({ id, state }: NodeView<Raft>, { matches }: Seen, nodes: readonly NodeView<Raft>[]): void {
    const { log, term } = state.durable;
    for (const { node, matchIndex } of state.leadership?.peers ?? []) {
      if (matchIndex === (matches.get(node) ?? 0)) continue;
      matches.set(node, matchIndex);
      const durable = durableOf(node, nodes);
      const there = matchIndex <= log.base.index ? undefined : log.entries[matchIndex - log.base.index - 1]?.term;
      if (durable === undefined || durable.term > term || there === undefined) continue;
      if (!hasDurably(durable, matchIndex, there))
        this.#break(
          'what counts is on disk',
          `${id} counts entry ${matchIndex} as acknowledged by ${node}, which does not have it on disk`,
        );
    }
  }

  #break(property: AuditedProperty, what: string): void {
    if (!this.#broken.has(property)) this.#broken.set(property, what);
  }
}
