/** Detects the situations that some runs must reach, from how the members change between events. */
import type { NodeId } from '@troupe/protocol';
import type { NodeView } from '@troupe/sim';
import { type Configuration, membersOf, type Raft, type RaftState } from '../index.ts';
import { isVoter } from './configurations.ts';

interface Seen {
  readonly state: RaftState;
  readonly steps: number;
  readonly role: string;
  readonly term: number;
  readonly hasFailed: boolean;
  /** Where it last quiesced as a follower, until it commits more. */
  readonly quiesced: { readonly leader: NodeId | null; readonly commitIndex: number } | undefined;
  readonly incoming: Incoming | null;
  /** The last configuration that it knows to be committed. */
  readonly committed: Configuration | undefined;
  readonly isMember: boolean;
  readonly wasRemoved: boolean;
}

/** A log snapshot being received, and the leader that sent its first chunk. */
interface Incoming {
  readonly of: RaftState['volatile']['incoming'];
  readonly from: NodeId | null;
  readonly received: number;
}

export class Milestones {
  readonly #reached: Set<string>;
  readonly #seen = new Map<NodeId, Seen>();

  constructor(reached: Set<string>) {
    this.#reached = reached;
  }

  inspect(nodes: readonly NodeView<Raft>[]): void {
    for (const node of nodes) if (node.isUp) this.#check(node);
  }

  #check({ id, state, steps }: NodeView<Raft>): void {
    const known = this.#seen.get(id);
    if (known?.steps === steps) return;
    const { durable, volatile } = state;
    const before = known?.state === state ? known : undefined;
    const incoming = incomingOf(state, before?.incoming ?? null);
    if (before !== undefined) this.#compare(id, state, before, incoming);
    const { role } = volatile;
    if (role === 'pre-candidate' && hasRefusal(state)) this.#reached.add('a pre-vote is refused');
    if ((volatile.incoming?.received ?? 0) > 0) this.#reached.add('a log snapshot comes in several chunks');
    if (state.leadership?.peers.some(({ isSpare, nextIndex }) => isSpare && nextIndex <= volatile.commitIndex))
      this.#reached.add('an entry is committed that a spare was not sent');
    const hasFailed = volatile.disk.failure !== null;
    this.#seen.set(id, {
      state,
      steps,
      role,
      term: durable.term,
      hasFailed,
      quiesced: this.#quiescence(state, before?.quiesced),
      incoming,
      ...this.#membership(id, state, known),
    });
  }

  #quiescence({ volatile }: RaftState, before: Seen['quiesced']): Seen['quiesced'] {
    const { isQuiescent, role, leader, commitIndex } = volatile;
    if (isQuiescent === true && role === 'leader') this.#reached.add('an idle group quiesces');
    else if (isQuiescent === true) return { leader, commitIndex };
    else if (before !== undefined && leader !== null && leader !== before.leader)
      this.#reached.add('a quiescent follower gets another leader');
    return before?.commitIndex === commitIndex ? before : undefined;
  }

  /** Tracks membership across incarnations. */
  #membership(id: NodeId, { volatile }: RaftState, known: Seen | undefined) {
    const committed = volatile.configurations[0]?.configuration;
    if (known !== undefined && known.committed === committed) {
      const { isMember, wasRemoved } = known;
      return { committed, isMember, wasRemoved };
    }
    const isMember = committed !== undefined && membersOf(committed).includes(id);
    if (isMember && known?.wasRemoved === true) this.#reached.add('a member that was removed is a member again');
    return { committed, isMember, wasRemoved: known?.wasRemoved === true || (known?.isMember === true && !isMember) };
  }

  #compare(id: NodeId, state: RaftState, before: Seen, incoming: Incoming | null): void {
    const { durable, volatile } = state;
    const reached = this.#reached;
    if (before.role === 'leader' && volatile.role !== 'leader' && before.term === durable.term && isVoter(state, id))
      reached.add('a leader that reaches no quorum steps down');
    if (before.hasFailed && volatile.disk.failure === null) reached.add('what a disk refused is written anew');
    const was = before.incoming;
    if (was === null) return;
    const isWhole = incoming === null && durable.snapshot?.lastIncludedIndex === was.of?.lastIncludedIndex;
    const goesOn = isWhole || (incoming?.of === was.of && incoming.received > was.received);
    if (goesOn && was.from !== null && volatile.leader !== null && volatile.leader !== was.from)
      reached.add('a log snapshot that one leader broke off goes on with another');
    if (isWhole && volatile.role === 'learner') reached.add('a learner that lags gets a log snapshot');
  }
}

function hasRefusal({ candidacy }: RaftState): boolean {
  if (candidacy !== null) for (const granted of candidacy.votes.values()) if (!granted) return true;
  return false;
}

function incomingOf({ volatile }: RaftState, before: Incoming | null): Incoming | null {
  const { incoming, leader } = volatile;
  if (incoming === null) return null;
  const isSame = before?.of === incoming;
  return { of: incoming, from: isSame ? before.from : leader, received: incoming.received };
}
