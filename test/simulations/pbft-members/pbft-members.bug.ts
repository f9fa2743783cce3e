/** Known mistakes in the member changes of PBFT, which the simulator must find. */

import { RULES, standInCryptography } from '@troupe/pbft/testing';
import type { Core, Event } from '@troupe/protocol';
import type { InjectedBug } from '@troupe/sim';
import { decode, encodeFrame, isAuthentic } from '../../../packages/protocols/pbft/src/core/frames.ts';
import { inEpoch } from '../../../packages/protocols/pbft/src/core/membership.ts';
import { isSigned } from '../../../packages/protocols/pbft/src/core/messages.ts';
import { epochIn } from '../../../packages/protocols/pbft/src/core/state.ts';
import type { PbftObserved } from '../../../packages/protocols/pbft/src/sim/observer.ts';
import { type SimulatedPbft, simulatedCore } from '../../../packages/protocols/pbft/src/sim/replicas.ts';

type PbftBug = InjectedBug<SimulatedPbft, PbftObserved>;
type State = SimulatedPbft['State'];

const correct = simulatedCore();

const bug = (id: string, what: string, core: Core<SimulatedPbft>): PbftBug => ({
  id,
  what,
  inject: (simulation) => ({ ...simulation, core }),
});

/** Gives a frame of the previous epoch the tag that its sender would give it now. */
function acceptedAsCurrent(state: State, event: Event<SimulatedPbft>): Event<SimulatedPbft> {
  const { group, self } = state.settings;
  const epoch = epochIn(state);
  const frame = event.kind === 'message' && epoch > 0 ? decode(event.message, group) : undefined;
  if (frame === undefined || !isAuthentic(frame, inEpoch(standInCryptography(self), epoch - 1))) return event;
  const sender = inEpoch(standInCryptography(frame.sender), epoch);
  const digest = sender.digest(frame.body);
  const tag = isSigned(frame.message.kind) ? sender.sign(digest) : sender.mac(self, digest);
  return { ...event, message: encodeFrame(frame.body, [tag], frame.attachment) } as Event<SimulatedPbft>;
}

export const bugs: readonly PbftBug[] = [
  bug('pbft-members-1', 'a replica accepts a frame from the previous epoch', {
    ...correct,
    step: (state, event, out) => correct.step(state, acceptedAsCurrent(state, event), out),
  }),
  bug(
    'pbft-members-2',
    'a stop needs one consent less than a quorum',
    simulatedCore({ ...RULES, consentsNeeded: ({ quorum }) => quorum - 1 }),
  ),
  bug('pbft-members-3', 'the sessions do not carry over to the next epoch', {
    ...correct,
    step(state, event, out) {
      const epoch = epochIn(state);
      correct.step(state, event, out);
      if (epochIn(state) > epoch) state.sessions = new Map();
    },
  }),
];
