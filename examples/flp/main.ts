/**
 * Fischer, Lynch and Paterson proved that no consensus protocol always terminates in an asynchronous network. This
 * program shows such a run of Paxos. No message is lost and no node crashes: an adversary only chooses when messages
 * arrive. A leader detector then ends the duel under the same adversary. Time is virtual and the runs are deterministic.
 */
import assert from 'node:assert/strict';
import { leadership } from 'troupe/broadcast';
import { type SingleDecreePaxos, singleDecreePaxos } from 'troupe/paxos';
import { type AnyShape, type Core, type Event, type NodeId, stack, ticks } from 'troupe/protocol';
import { mutate, TestNetwork } from 'troupe/protocol/testing';
import '../textbook/outlive-reader.ts';

type Paxos = SingleDecreePaxos<string>;
type Delivery = Extract<Event<Paxos>, { kind: 'message' }>;

const DURATION = 100_000;
/** Even the adversary must deliver every message eventually. */
const DELAY_MAX = 1_000;
const paxos = singleDecreePaxos<string>();

/** Delays each `accept` until its acceptor has promised a higher ballot, and will therefore reject it. */
function withAdversary(ballots: Map<number, NodeId>): Core<Paxos> {
  const delayed = new Map<Paxos['State'], Delivery[]>();
  return mutate(paxos, {
    event(event, state, out) {
      const held = delayed.get(state) ?? [];
      delayed.set(state, held);
      const isAccept = event.kind === 'message' && event.message.kind === 'accept';
      if (event.kind === 'message' && event.message.kind === 'prepare') ballots.set(event.message.ballot, event.from);
      if (isAccept) held.push(event);
      else paxos.step(state, event, out);
      for (const delivery of held.splice(0)) {
        const isDoomed = 'ballot' in delivery.message && delivery.message.ballot < state.promised;
        if (isDoomed || event.now - delivery.now >= DELAY_MAX) paxos.step(state, { ...delivery, now: event.now }, out);
        else held.push(delivery);
      }
      return undefined;
    },
  });
}

/** n1 proposes tea and n2 proposes coffee. */
function run(title: string, coreOf: (ballots: Map<number, NodeId>) => Core<AnyShape>): readonly string[] {
  const ballots = new Map<number, NodeId>();
  const network = new TestNetwork(coreOf(ballots), {
    seed: 1,
    nodes: 3,
    options: (self, nodes) => ({ self, nodes, periodTicks: ticks(100) }),
  });
  network.request('n1' as NodeId, { kind: 'propose', value: 'tea' });
  network.request('n2' as NodeId, { kind: 'propose', value: 'coffee' });
  network.run(DURATION);
  const decisions = network.log.filter((entry) => entry.kind === 'indication');
  console.log(`\n${title}`);
  if (ballots.size > 0) {
    const first = [...ballots].slice(0, 6).map(([ballot, node]) => `${ballot} (${node})`);
    console.log(`  ballots: ${first.join(', ')}${ballots.size > first.length ? `, … ${ballots.size} in all` : ''}`);
  }
  for (const { node, indication, at } of decisions) console.log(`  ${node} learns '${indication.value}' at tick ${at}`);
  if (decisions.length === 0) console.log(`  nothing is chosen in ${DURATION} ticks`);
  return decisions.map(({ indication }) => indication.value);
}

const fair = run('Two proposers in a fair network:', () => paxos);
const duel = run('The adversary delays each accept until the rival has prepared a higher ballot:', withAdversary);
const led = run('The same adversary, with a leader detector that lets only n1 start ballots:', (ballots) =>
  stack(withAdversary(ballots), leadership()),
);
console.log(`
Paxos stays safe in all three runs. The detector does not contradict the theorem: it relies on
heartbeats that eventually arrive in time, which an asynchronous network does not promise.`);

assert.deepEqual(duel, [], 'the adversary must prevent a decision');
for (const values of [fair, led]) assert(values.length === 3 && new Set(values).size === 1, 'all nodes must agree');
