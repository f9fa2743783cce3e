/**
 * Three threads share work, and none of them knows when all of it is done. The program takes global snapshots until one
 * shows termination, then checks the total. `simulation.ts` runs the same protocol in the simulator.
 */
import assert from 'node:assert/strict';
import { createSystem, spawnGroup } from 'troupe';
import { ticks } from 'troupe/protocol';
import '../textbook/outlive-reader.ts';
import { snapshotsBy } from '../textbook/snapshots.ts';
import { hasEnded, statesAlone } from './detector.ts';
import type { DiffusionState, Work } from './diffusion.ts';
import { Member } from './member.ts';

const UNITS = 600;

await using system = await createSystem({ nodes: 3 });
const members = { n1: { node: 'n1' }, n2: { node: 'n2' }, n3: { node: 'n3' } };
const group = await spawnGroup(system, Member, { group: 'workers', members, options: { unitTicks: ticks(2) } });
const [first] = [...group.values()];
await first?.ask.request({ kind: 'begin', units: UNITS });

let taken = 0;
let early = 0;
for await (const snapshot of snapshotsBy<DiffusionState, Work>(group.values())) {
  taken++;
  if (!hasEnded(snapshot)) {
    if (statesAlone(snapshot)) early++;
    continue;
  }
  const done = snapshot.parts.map(({ node, core }) => [node, core.state.done] as const);
  console.log(`snapshot ${taken} shows termination; units done per node:`, Object.fromEntries(done));
  console.log(`ignoring messages in flight would have reported termination too early ${early} times`);
  assert.equal(
    done.reduce((sum, [, units]) => sum + units, 0),
    UNITS,
  );
  break;
}
// Termination is stable, so no work has been done since the snapshot.
const after = await Promise.all([...group.values()].map((member) => member.ask.status()));
assert.equal(
  after.reduce((sum, { state }) => sum + (state?.core.done ?? 0), 0),
  UNITS,
);
