import { type CallContext, protocol } from 'troupe/compose';
import { equivocate } from 'troupe/sim';
import { benchmark, SET, simulation, type Workload } from 'troupe/workloads';
import { Bracha, bracha, type Vote } from './bracha.ts';

/** The liar negates values, so its own broadcast may deliver either sign, or nothing. */
const workload: Workload = {
  property: 'all members deliver the same values',
  calls: { add: (n) => n, read: () => undefined },
  isEventual: true,
  check({ operations }, finals) {
    const [first = [], ...others] = finals.map((values) => (values as number[]).toSorted());
    const added = operations.filter(({ input, outcome }) => input.f === 'add' && outcome === 'ok');
    const isDelivered = (value: unknown) => finals.length === 0 || first.some((each) => Math.abs(each) === value);
    return others.every((values) => `${values}` === `${first}`) && added.every(({ input }) => isDelivered(input.value));
  },
};

function withLiar(core: typeof bracha) {
  const honest = simulation(core, workload, { nodes: [4, 5] });
  const negated = (votes: Vote[]) => votes.map((vote) => ({ ...vote, value: -vote.value }));
  const adversary: NonNullable<typeof honest.byzantine>['adversary'] = equivocate((message) =>
    typeof message === 'object' && message.kind === 'calls'
      ? { ...message, calls: message.calls.map((call) => ({ ...call, payload: negated(call.payload as Vote[]) })) }
      : message,
  );
  return { ...honest, byzantine: { nodes: (count: number) => Math.floor((count - 1) / 3), adversary } };
}

export default withLiar(bracha);
export const broadcasts = benchmark(Bracha, SET);

const { definition } = bracha;
const trusting = protocol({
  ...definition,
  writes: {
    vote: (state: ReturnType<typeof definition.init>, votes: Vote[], call: CallContext) =>
      definition.writes.vote(state, votes, { ...call, nodes: call.nodes.slice(0, 3) }),
  },
});

export const bugs = [
  { id: 'small-quorums', what: 'the quorums allow for no liar', inject: () => withLiar(trusting) },
  {
    id: 'no-recovery',
    what: 'a member that restarts does not send its votes again',
    inject: () => withLiar(protocol({ ...definition, start() {} })),
  },
];
