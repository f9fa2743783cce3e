/**
 * Single-decree Paxos. Every member is an acceptor, and each request is a proposer.
 *
 * @paper Lamport: Paxos made simple (2001)
 */
import { defineProtocol, protocol } from 'troupe/compose';

type Ballot = { round: number; proposer: string };
export type Proposal = Ballot & { value: unknown };

const NONE: Proposal = { round: 0, proposer: '', value: null };
const isBelow = (a: Ballot, b: Ballot): boolean =>
  a.round < b.round || (a.round === b.round && a.proposer < b.proposer);
const higher = <B extends Ballot>(a: B, b: B): B => (isBelow(a, b) ? b : a);

export const paxos = protocol({
  name: 'paxos',
  init: () => ({ promised: NONE as Ballot, accepted: NONE }),
  writes: {
    prepare(state, ballot: Ballot) {
      state.promised = higher(state.promised, ballot);
      return state;
    },
    accept(state, proposal: Proposal) {
      if (isBelow(proposal, state.promised)) return false;
      state.promised = state.accepted = proposal;
      return true;
    },
  },
  on: {
    *propose({ majority, id, sleep, random }, own: unknown) {
      for (let round = 1, attempt = 1; ; attempt++) {
        const ballot = { round, proposer: id };
        const answers = yield* majority.prepare(ballot);
        const promised = answers.map((answer) => answer.promised).reduce(higher);
        const latest = answers.map((answer) => answer.accepted).reduce(higher);
        const value = latest.round > 0 ? latest.value : own;
        // A proposal that a majority has accepted is already chosen.
        if (latest.round > 0 && !answers.some(({ accepted }) => isBelow(accepted, latest))) return value;
        if (!isBelow(ballot, promised) && (yield* majority.accept({ ...ballot, value })).every(Boolean)) return value;
        round = promised.round + 1;
        yield* sleep(random(20 * attempt));
      }
    },
  },
});

export const Paxos = defineProtocol(import.meta, 'Paxos', paxos);
