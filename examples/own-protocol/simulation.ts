/** Simulates the register with clients that read and write on every node, and checks their history. */
import { register } from 'troupe/check';
import type { Effects, NodeId } from 'troupe/protocol';
import {
  type ClientHistory,
  clientHistory,
  DURABILITY_FAULTS,
  defineSimulation,
  type InjectedBug,
  isLinearizable,
} from 'troupe/sim';
import { type Abd, abd } from './register.ts';

const OPERATIONS = 40;

export default defineSimulation<Abd, ClientHistory>({
  name: 'register',
  core: abd,
  nodes: [3, 5],
  options: (self, nodes) => ({ self, nodes }),
  faults: DURABILITY_FAULTS,
  clients(world) {
    for (let value = 0; value < OPERATIONS; value++)
      world.after(world.choose('time', 1_200), () => {
        const node = world.nodes[world.choose('node', world.nodes.length)] as NodeId;
        const request: Abd['Request'] = world.choose('kind', 2) === 0 ? { kind: 'read' } : { kind: 'write', value };
        world.request(node, request, () => world.completed());
      });
  },
  observer: clientHistory<Abd>({
    call: (request) => (request.kind === 'read' ? { f: 'read' } : { f: 'write', value: request.value }),
    answer: (reply) => ({ type: 'ok', output: reply.kind === 'value' ? reply.value : null }),
  }),
  finally: {
    'the history is linearizable': ({ observed }) => isLinearizable(observed, register()),
    'every operation finishes': ({ nodes }) => nodes.every(({ isUp, state }) => !isUp || state.operations.size === 0),
  },
  sometimes: {
    'a value is overwritten': ({ nodes }) => nodes.some(({ state }) => state.entry.counter > 1),
  },
});

export const bugs: readonly InjectedBug<Abd, ClientHistory>[] = [
  {
    id: 'ack-before-sync',
    what: 'a member acknowledges before the sync',
    inject: (simulation) => ({
      ...simulation,
      core: { ...abd, step: (state, event, out) => abd.step(state, event, withoutWaiting(out)) },
    }),
  },
];

/** Drops the third argument of `out.send`, so that no message waits for a write. */
function withoutWaiting(out: Effects<Abd>): Effects<Abd> {
  const send: Effects<Abd>['send'] = (to, message) => out.send(to, message);
  return new Proxy(out, { get: (_, name: keyof Effects<Abd>) => (name === 'send' ? send : out[name].bind(out)) });
}
