/**
 * Three threads pass a token that is repeatedly lost. The program takes global snapshots, and creates a new token
 * whenever one shows that it is lost. `simulation.ts` runs the same protocol in the simulator.
 */
import assert from 'node:assert/strict';
import { createSystem, spawnGroup } from 'troupe';
import { ticks } from 'troupe/protocol';
import { messagesInFlight } from 'troupe/snapshot';
import '../textbook/outlive-reader.ts';
import { snapshotsBy } from '../textbook/snapshots.ts';
import { isLost, statesAlone } from './detector.ts';
import { Member } from './member.ts';
import type { RingState, Token } from './ring.ts';

const LOSSES = 5;

await using system = await createSystem({ nodes: 3 });
const members = { n1: { node: 'n1' }, n2: { node: 'n2' }, n3: { node: 'n3' } };
const group = await spawnGroup(system, Member, { group: 'ring', members, options: { restTicks: ticks(2) } });
const [first] = [...group.values()];
assert.ok(first !== undefined);

let losses = 0;
let replaced = 0;
let inFlight = 0;
for await (const snapshot of snapshotsBy<RingState, Token>(group.values())) {
  const holders = snapshot.parts.filter(({ core }) => core.state.hasToken).length;
  assert.ok(holders + messagesInFlight(snapshot).length <= 1, 'one token at most');
  if (isLost(snapshot)) {
    await first.ask.request({ kind: 'make' });
    replaced++;
  } else if (replaced === LOSSES) {
    const turns = snapshot.parts.map(({ node, core }) => [node, core.state.turns]);
    console.log(
      `the token was lost ${losses} times, and replaced each time after a snapshot showed the loss; turns:`,
      Object.fromEntries(turns),
    );
    console.log(`the token was in flight in ${inFlight} snapshots`);
    break;
  } else {
    if (statesAlone(snapshot)) inFlight++;
    // Make the first node lose the token, if it has it now.
    const lost = losses > replaced ? { kind: 'not here' } : await first.ask.request({ kind: 'lose' });
    if (lost.kind === 'done') losses++;
  }
}
assert.deepEqual([losses, replaced], [LOSSES, LOSSES]);
