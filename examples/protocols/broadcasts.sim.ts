import { protocol } from 'troupe/compose';
import { SET, simulation, type Workload } from 'troupe/workloads';
import { bestEffort, fifo, type Message, type Packet, reliable } from './broadcasts.ts';

const MEMBERS = 3;

/** Whether the values include every acknowledged message that precedes one of them, at an earlier position. */
function isInOrder(values: number[], acknowledged: Message[]): boolean {
  const delivered = acknowledged.filter(({ value }) => values.includes(value));
  return delivered.every((later) => {
    const before = values.slice(0, values.indexOf(later.value));
    return acknowledged.every(
      ({ from, index, value }) => from !== later.from || index >= later.index || before.includes(value),
    );
  });
}

const workload: Workload = {
  ...SET,
  property: "all members deliver the same messages, in each sender's order",
  check(history, finals) {
    const outputsOf = (f: string) =>
      history.operations.filter(({ input, outcome }) => input.f === f && outcome === 'ok').map(({ output }) => output);
    const acknowledged = outputsOf('add') as Message[];
    const wrong = (outputsOf('read') as number[][]).find((values) => !isInOrder(values, acknowledged));
    if (wrong !== undefined) return `A member delivered ${wrong}, which is not in its senders' order.`;
    if (finals.length === MEMBERS) return SET.check(history, finals);
    // A sender that stays down may take its messages with it, so the others only have to agree.
    return new Set(finals.map((values) => `${(values as number[]).toSorted()}`)).size <= 1 || 'The members disagree.';
  },
};

const of = (core: typeof fifo) => simulation(core, workload, { nodes: MEMBERS, needsAll: false });
const onReliable = (layer: typeof reliable) => of(protocol({ ...fifo.definition, uses: { reliable: layer } }));

export default of(fifo);

export const bugs = [
  {
    id: 'no-order',
    what: 'FIFO delivers a message before its predecessor',
    inject() {
      function order({ delivered }: { delivered: number[] }, messages: Message[]): Message[] {
        const due = messages.filter(({ value }) => !delivered.includes(value));
        delivered.push(...due.map(({ value }) => value));
        return due;
      }
      return of(protocol({ ...fifo.definition, writes: { order } }));
    },
  },
  {
    id: 'no-recovery',
    what: 'reliable broadcast does not repeat the indications that a crash has lost',
    inject: () => onReliable(protocol({ ...reliable.definition, start() {} })),
  },
  {
    id: 'lossy',
    what: 'best-effort broadcast does not retransmit',
    inject() {
      const lossy = protocol({
        ...bestEffort.definition,
        on: {
          *broadcast({ tell, nodes }, packet: Packet) {
            tell(nodes).deliver(packet);
          },
        },
      });
      return onReliable(protocol({ ...reliable.definition, uses: { bestEffort: lossy } }));
    },
  },
];
