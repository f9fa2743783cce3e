/** Snapshots of protocol cores are restored in the explorer and checked against vector clocks. */

import { TestNetwork } from '@troupe/protocol/testing';
import { isConsistentCut } from '@troupe/snapshot';
import { vectorClock, withClock } from 'troupe/clocks';
import type { Core, NodeId, Shape } from 'troupe/protocol';
import { defineSimulation, explore } from 'troupe/sim';
import {
  decodeGlobalSnapshot,
  encodeSnapshot,
  type GlobalSnapshot,
  messagesInFlight,
  type SnapshotReply,
  withSnapshots,
} from 'troupe/snapshot';
import { expect, test } from 'vitest';

const TAKE = { kind: 'take-global-snapshot' } as const;
const SAY = { kind: 'say' } as const;

/** On request, a node broadcasts its next number. */
type Saying = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: { readonly nodes: readonly NodeId[]; said: number; readonly heard: string[] };
  Message: number;
  Request: { readonly kind: 'say' };
}>;

const saying: Core<Saying> = {
  name: 'saying',
  init: ({ nodes }) => ({ nodes, said: 0, heard: [] }),
  step(state, event, out) {
    if (event.kind === 'message') state.heard.push(`${event.from}: ${event.message}`);
    if (event.kind !== 'request') return;
    state.said++;
    for (const node of state.nodes) out.send(node, state.said);
  },
};

const snapshotsIn = <State>(log: readonly { readonly kind: string }[]): GlobalSnapshot<State>[] =>
  (log as readonly { readonly kind: string; readonly reply: SnapshotReply<State, unknown> }[]).flatMap((entry) =>
    entry.kind === 'reply' && entry.reply.kind === 'global-snapshot' ? [entry.reply.snapshot] : [],
  );

test('the explorer resumes a snapshot with messages in flight in exactly the possible orders', () => {
  const core = withSnapshots(saying);
  const system = new TestNetwork(core, { seed: 1, nodes: 3, options: (self, nodes) => ({ self, nodes }) });
  const [n1, n2, n3] = system.ids as [NodeId, NodeId, NodeId];
  system.after(1, () => {
    system.request(n1, TAKE);
    for (const node of [n2, n3]) system.request(node, SAY);
  });
  system.run(10);
  const [taken] = snapshotsIn(system.log);
  const restore = decodeGlobalSnapshot(encodeSnapshot(taken as GlobalSnapshot));
  expect(messagesInFlight(restore).filter(({ to }) => to === n1)).toHaveLength(2);
  const heardBy = (nodes: readonly { readonly state: { readonly core: Saying['State'] } }[]) =>
    (nodes[0]?.state.core.heard ?? []).join(', ');
  const simulation = defineSimulation({
    name: 'going-on',
    core,
    nodes: 3,
    options: (self, nodes) => ({ self, nodes, restore }),
    always: {
      'each is heard in its order': ({ nodes }) => !/n2: 2.*n2: 1/.test(heardBy(nodes)),
    },
    sometimes: {
      'n2 is heard first': ({ nodes }) => heardBy(nodes) === 'n2: 1, n3: 1, n2: 2',
      'n3 is heard first': ({ nodes }) => heardBy(nodes) === 'n3: 1, n2: 1, n2: 2',
      'what is said now is heard before what was under way elsewhere': ({ nodes }) =>
        heardBy(nodes) === 'n2: 1, n2: 2, n3: 1',
    },
    exploration: { nodes: 3, fifo: true, requests: () => [{ node: n2, request: SAY }] },
  });
  expect(explore(simulation)).toMatchObject({ verdict: 'holds', neverHeld: [] });
});

/** Every received message triggers another, indefinitely. */
const chatting: Core<Saying> = {
  ...saying,
  name: 'chatting',
  step({ nodes }, event, out) {
    if (event.kind === 'start' || event.kind === 'message')
      out.send(nodes[out.choose('to', nodes.length)] as NodeId, 0);
  },
};

test('every snapshot is a consistent cut by vector clocks, but a mix of two snapshots may not be', () => {
  const core = withSnapshots(withClock(chatting, vectorClock));
  type State = ReturnType<typeof core.init>['core'];
  const vectorsOf = (parts: GlobalSnapshot<State>['parts']) =>
    new Map(parts.map(({ node, core: { state } }) => [node, state.stamp ?? new Map()]));
  let mixed = 0;
  for (let seed = 0; seed < 200; seed++) {
    const system = new TestNetwork(core, { seed, nodes: 4, options: (self, nodes) => ({ self, nodes }) });
    for (const [at, id] of system.ids.entries()) system.after(5 + at * (seed % 4), () => system.request(id, TAKE));
    system.run(60);
    const taken = snapshotsIn<State>(system.log);
    expect(taken).toHaveLength(4);
    for (const { parts } of taken) expect(isConsistentCut(vectorsOf(parts)), `seed ${seed}`).toBe(true);
    const [first, last] = [taken[0]?.parts ?? [], taken.at(-1)?.parts ?? []];
    if (!isConsistentCut(vectorsOf([...first.slice(0, 2), ...last.slice(2)]))) mixed++;
  }
  expect(mixed).toBeGreaterThan(50);
});
