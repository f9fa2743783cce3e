/**
 * Single-decree Paxos. Every member is an acceptor, and each request is a proposer.
 *
 * @paper Lamport: Paxos made simple (2001)
 */
import { isTroupeError } from 'troupe';
import { defineProtocol, protocol, type QuorumCallOptions } from 'troupe/compose';

type Ballot = { round: number; proposer: string };
export type Proposal = Ballot & { value: unknown };
export type Acceptor = { promised: Ballot; accepted: Proposal };

const NONE: Proposal = { round: 0, proposer: '', value: null };
const isBelow = (a: Ballot, b: Ballot): boolean =>
  a.round < b.round || (a.round === b.round && a.proposer < b.proposer);
const higher = <B extends Ballot>(a: B, b: B): B => (isBelow(a, b) ? b : a);

export const paxos = protocol({
  name: 'paxos',
  init: (): Acceptor => ({ promised: NONE, accepted: NONE }),
  writes: {
    prepare(state, ballot: Ballot) {
      state.promised = higher(state.promised, ballot);
      return state;
    },
    accept(state, proposal: Proposal) {
      if (!isBelow(proposal, state.promised)) state.promised = state.accepted = proposal;
      return state;
    },
  },
  on: {
    *propose({ majority, id, sleep, random }, own: unknown) {
      for (let round = 0, attempt = 1; ; attempt++) {
        const ballot = { round: ++round, proposer: id };
        const options: QuorumCallOptions<Acceptor> = {
          where: ({ promised }) => !isBelow(ballot, promised),
          // A rejection has the higher ballot, which the next attempt must exceed.
          onRejected: ({ promised }) => void (round = Math.max(round, promised.round)),
          // The member that would decide the quorum may be down.
          timeout: 100 * attempt,
        };
        try {
          const accepted = (yield* majority.prepare(ballot, options)).map((acceptor) => acceptor.accepted);
          const latest = accepted.reduce(higher);
          // A proposal that a majority has accepted is already chosen.
          if (latest.round > 0 && !accepted.some((proposal) => isBelow(proposal, latest))) return latest.value;
          const value = latest.round > 0 ? latest.value : own;
          yield* majority.accept({ ...ballot, value }, options);
          return value;
        } catch (error) {
          if (!isTroupeError(error, 'TROUPE_PROTOCOL_NO_QUORUM') && !isTroupeError(error, 'TROUPE_PROTOCOL_TIMEOUT'))
            throw error;
        }
        yield* sleep(random(50 * attempt));
      }
    },
  },
});

export const Paxos = defineProtocol(import.meta, 'Paxos', paxos);
