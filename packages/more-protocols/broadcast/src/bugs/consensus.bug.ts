/**
 * Injected bugs in leader-driven consensus, epoch change and instance retirement. Each names the property that it
 * violates and the number of seeds needed to find it.
 */
import { type Core, crashStop, keyed, type NodeId, stack, unkeyed } from '@troupe/protocol';
import { type Mutation, mutate } from '@troupe/protocol/testing';
import { eventualLeaderDetector } from '../eventual-leader-detector.ts';
import { eventuallyPerfectFailureDetector } from '../eventually-perfect-failure-detector.ts';
import { leaderBasedEpochChange } from '../leader-based-epoch-change.ts';
import { leaderDrivenConsensus } from '../leader-driven-consensus.ts';
import {
  type ConsensusProperty,
  type ConsensusVerdict,
  checkConsensusSeeds,
  integrity,
  proposedValues,
  termination,
  uniformAgreement,
} from '../testing/consensus-scenario.fixture.ts';
import type { ShapeOf } from './bug.ts';

const leaders = stack(eventualLeaderDetector, eventuallyPerfectFailureDetector);
const instance = leaderDrivenConsensus<string>();
type Instance = ShapeOf<typeof instance>;
type EpochChange = ShapeOf<typeof leaderBasedEpochChange>;

interface ConsensusBug {
  readonly property: string;
  readonly what: string;
  readonly seedsMax: number;
  readonly find: () => ConsensusVerdict['violation'];
}

const buildStack = (consensus: Core<Instance>, epochs: Core<EpochChange> = leaderBasedEpochChange) =>
  crashStop(forgetful(consensus, epochs));
const forgetful = (consensus: Core<Instance>, epochs: Core<EpochChange> = leaderBasedEpochChange) =>
  stack(keyed(consensus, { numbered: true }), unkeyed(stack(epochs, leaders)));

/** `first` is a seed known to find the bug, and is tried first. If it stops working, the search only takes longer. */
const bug = (
  [property, check]: readonly [string, ConsensusProperty],
  what: string,
  seedsMax: number,
  make: () => ReturnType<typeof buildStack>,
  first = 0,
): ConsensusBug => ({
  property,
  what,
  seedsMax,
  find: () => checkConsensusSeeds(make(), { [property]: check }, seedsMax, first).violation,
});

const bad = (mutation: Mutation<Instance>) => () => buildStack(mutate(instance, mutation));
const badEpochs = (mutation: Mutation<EpochChange>) => () =>
  buildStack(instance, mutate(leaderBasedEpochChange, mutation));

const terminates = ['termination', termination] as const;
const isValid = ['validity', proposedValues] as const;
const hasIntegrity = ['integrity', integrity] as const;
const agrees = ['uniform agreement', uniformAgreement] as const;

const everyone = (answered: Set<NodeId>, nodes: readonly NodeId[]) => {
  for (const id of nodes) answered.add(id);
};

export const CONSENSUS_BUGS: readonly ConsensusBug[] = [
  bug(terminates, 'does not forward the decision', 50, () =>
    buildStack(
      mutate(instance, {
        out: (out, { phase }) => ({
          send: (to, message) => (message.kind === 'decided' && phase !== 'done' ? undefined : out.send(to, message)),
        }),
      }),
    ),
  ),
  bug(
    terminates,
    'leaves its epoch for a leader that no node trusts',
    2_000,
    bad({
      event: (event, state) => {
        const message = event.kind === 'message' ? event.message : undefined;
        if ((message?.kind === 'read' || message?.kind === 'write') && message.epoch > state.epoch)
          Object.assign(state, { epoch: message.epoch, phase: 'idle' });
        return event;
      },
    }),
    1_206,
  ),
  bug(
    terminates,
    'drops leader messages that arrive before their epoch starts',
    50,
    bad({ after: (_event, { early }) => early.clear() }),
  ),
  bug(
    terminates,
    'never sends a nack to a new leader',
    50,
    badEpochs({
      out: (out) => ({ send: (to, message) => (message.kind === 'nack' ? undefined : out.send(to, message)) }),
    }),
  ),
  bug(
    isValid,
    'decides a value that was not proposed',
    10,
    bad({ out: (out) => ({ indicate: (told) => out.indicate({ ...told, value: told.value.replace(/.$/, '9') }) }) }),
  ),
  bug(
    hasIntegrity,
    'decides again on every decided message',
    10,
    bad({
      event: (event, state) => {
        if (event.kind === 'message' && event.message.kind === 'decided') state.decided = false;
        return event;
      },
    }),
  ),
  bug(
    agrees,
    'treats the first accept as a majority',
    500,
    bad({
      event: (event, { answered, nodes }) => {
        if (event.kind === 'message' && event.message.kind === 'accept') everyone(answered, nodes);
        return event;
      },
    }),
  ),
  bug(
    agrees,
    'treats the first state reply as a majority',
    50,
    bad({
      event: (event, { answered, nodes }) => {
        if (event.kind === 'message' && event.message.kind === 'state') everyone(answered, nodes);
        return event;
      },
    }),
  ),
  bug(
    agrees,
    'writes its own proposal instead of the value that it read',
    500,
    bad({
      event: (event) =>
        event.kind === 'message' && event.message.kind === 'state'
          ? { ...event, message: { ...event.message, written: null } }
          : event,
    }),
  ),
  bug(
    agrees,
    'adopts the last value read instead of the one with the highest epoch',
    4_000,
    bad({
      event: (event, state) => {
        if (event.kind === 'message' && event.message.kind === 'state' && event.message.written !== null)
          state.candidate = { ...event.message.written, epoch: -1 };
        return event;
      },
    }),
    3_045,
  ),
  bug(
    agrees,
    'accepts a write from an old epoch',
    2_000,
    bad({
      event: (event, state) => {
        const message = event.kind === 'message' ? event.message : undefined;
        if (message?.kind === 'write' && message.epoch < state.epoch) state.epoch = message.epoch;
        return event;
      },
    }),
    744,
  ),
  bug(
    agrees,
    'recreates an instance that should have been retired',
    1_000,
    () => {
      const core = buildStack(instance);
      return mutate(core, {
        event: (event) =>
          event.kind === 'request' && event.request.kind === 'retire'
            ? { ...event, request: { kind: 'remove', key: String(event.request.below - 1) } }
            : event,
      });
    },
    419,
  ),
  bug(
    agrees,
    'takes part after a restart without its written value',
    12_000,
    () =>
      // Hide the restart from `crashStop`.
      mutate(crashStop(forgetful(instance)), {
        event: (event) => (event.kind === 'start' ? { ...event, restarted: false } : event),
      }),
    11_052,
  ),
];
