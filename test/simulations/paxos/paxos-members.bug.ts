/** Known mistakes in the member changes of Paxos, which the simulator must find. */

import { type MultiPaxos, multiPaxos } from '@troupe/paxos';
import type { Core } from '@troupe/protocol';
import type { InjectedBug } from '@troupe/sim';
import { epochIn } from '../../../packages/more-protocols/paxos/src/core/multi/epochs.ts';
import type { PaxosObserved } from './paxos.ts';

type PaxosBug = InjectedBug<MultiPaxos, PaxosObserved>;

const bug = (id: string, what: string, step: Core<MultiPaxos>['step']): PaxosBug => ({
  id,
  what,
  inject: (simulation) => ({ ...simulation, core: { ...multiPaxos, step } }),
});

export const bugs: readonly PaxosBug[] = [
  bug('paxos-members-1', 'a member accepts a message from another epoch', (state, event, out) => {
    if (event.kind !== 'message' || !('configuration' in event.message)) return multiPaxos.step(state, event, out);
    const { configuration } = state.settings;
    multiPaxos.step(state, { ...event, message: { ...event.message, configuration } }, out);
  }),
  bug('paxos-members-2', 'a new epoch keeps the quorum sizes of the previous one', (state, event, out) => {
    const [epoch, { phase1Quorum, phase2Quorum }] = [epochIn(state), state.settings];
    multiPaxos.step(state, event, out);
    if (epochIn(state) > epoch) state.settings = { ...state.settings, phase1Quorum, phase2Quorum };
  }),
];
