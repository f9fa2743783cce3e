/**
 * Three dining philosophers on separate threads, who eventually deadlock. The program takes global snapshots until one
 * shows a cycle in the wait-for graph. `simulation.ts` runs the same protocol in the simulator.
 */
import assert from 'node:assert/strict';
import { createSystem, spawnGroup } from 'troupe';
import { ticks } from 'troupe/protocol';
import '../textbook/outlive-reader.ts';
import { snapshotsBy } from '../textbook/snapshots.ts';
import { deadlocked, statesAlone } from './detector.ts';
import { Member } from './member.ts';
import type { ForkMessage, PhilosopherState } from './philosophers.ts';

await using system = await createSystem({ nodes: 3 });
const members = { n1: { node: 'n1' }, n2: { node: 'n2' }, n3: { node: 'n3' } };
const group = await spawnGroup(system, Member, { group: 'table', members, options: { thinkTicks: ticks(1) } });
await Promise.all([...group.values()].map((member) => member.ask.request({ kind: 'sit down' })));

let taken = 0;
let phantoms = 0;
for await (const snapshot of snapshotsBy<PhilosopherState, ForkMessage>(group.values())) {
  taken++;
  const cycle = deadlocked(snapshot);
  if (cycle.length === 0) {
    if (statesAlone(snapshot).length > 0) phantoms++;
    continue;
  }
  const meals = snapshot.parts.map(({ core }) => core.state.meals);
  console.log(
    `deadlock: ${[...cycle, cycle[0]].join(' waits for ')}, as snapshot ${taken} shows, after ${meals.join(', ')} meals`,
  );
  console.log(`ignoring messages in flight would have reported ${phantoms} false deadlocks`);
  // Deadlock is stable, so no philosopher has eaten since the snapshot.
  const after = await Promise.all([...group.values()].map((member) => member.ask.status()));
  assert.deepEqual(
    after.map(({ state }) => state?.core.meals),
    meals,
  );
  break;
}
