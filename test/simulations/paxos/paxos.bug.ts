/** Known Paxos bugs, which the simulator must find. */

import { type MultiPaxos, multiPaxos } from '@troupe/paxos';
import { multiPaxosWith, RULES, type Rules } from '@troupe/paxos/testing';
import type { Core } from '@troupe/protocol';
import { mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import type { PaxosObserved } from './paxos.ts';

type PaxosBug = InjectedBug<MultiPaxos, PaxosObserved>;

const bug = (id: string, what: string, core: Core<MultiPaxos>): PaxosBug => ({
  id,
  what,
  inject: (simulation) => ({ ...simulation, core }),
});
const withRules = (rules: Partial<Rules>): Core<MultiPaxos> => multiPaxosWith({ ...RULES, ...rules });

export const bugs: readonly PaxosBug[] = [
  bug('paxos-1', 'an acceptor votes in a ballot below its promise', withRules({ admits: () => true })),
  bug(
    'paxos-2',
    'a new leader proposes the lowest vote of a slot instead of the highest',
    withRules({ supersedes: (vote, collected) => collected === undefined || vote.ballot < collected.ballot }),
  ),
  bug(
    'paxos-3',
    'a vote is sent before it is durable',
    mutate(multiPaxos, {
      out: (out) => ({
        send: (to, message, after) => out.send(to, message, message.kind === 'accepted' ? undefined : after),
      }),
    }),
  ),
  bug('paxos-4', 'the quorums of the two phases need not intersect', {
    ...multiPaxos,
    init(options, durable) {
      const state = multiPaxos.init(options, durable);
      return { ...state, settings: { ...state.settings, phase1Quorum: Math.max(1, state.settings.phase1Quorum - 1) } };
    },
  }),
  bug('paxos-5', 'a new leader leaves gaps in the log', withRules({ fillsGaps: () => false })),
  bug(
    'paxos-6',
    'a proposer leads before it has learned the chosen slots that promises omit',
    withRules({ hasCaughtUp: () => true }),
  ),
  bug(
    'paxos-7',
    'a learner applies its own vote from an older ballot when the leader reports the slot as chosen',
    withRules({
      chosenPrefix(log, watermark) {
        let last = RULES.chosenPrefix(log, watermark);
        while (last < watermark.slot && log.entries.has(last + 1)) last++;
        return last;
      },
    }),
  ),
  bug('paxos-8', 'a leader answers reads without confirming its ballot', withRules({ mayRead: () => true })),
  bug(
    'paxos-9',
    'phase 1 uses the quorum size of phase 2',
    withRules({ promisesNeeded: (roles) => roles.phase2Quorum }),
  ),
  bug(
    'paxos-10',
    'a node drops the log snapshot that another is fetching, and the slots after it',
    withRules({ retainsForCatchUp: () => false }),
  ),
];
