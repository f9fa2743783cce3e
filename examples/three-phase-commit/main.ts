/**
 * Two-phase and three-phase commit under the same two faults. Each fault strikes after all participants have voted yes,
 * when the coordinator's next message has reached only n2. Time is virtual and the runs are deterministic.
 */
import assert from 'node:assert/strict';
import { threePhaseCommit, twoPhaseCommit } from 'troupe/commit';
import { type AnyShape, type Core, nodeId } from 'troupe/protocol';
import { TestNetwork } from 'troupe/protocol/testing';
import '../textbook/outlive-reader.ts';

const COORDINATOR = nodeId('n1');
const NEAR = nodeId('n2');
const FAULT_TICKS = 5_000;

type Fault = 'crash' | 'partition';

function run(core: Core<AnyShape>, fault: Fault) {
  const network = new TestNetwork(core, {
    seed: 1,
    nodes: 4,
    options: (self, nodes) => ({ self, nodes, coordinator: COORDINATOR }),
  });
  const participants = network.ids.slice(1);
  const outcomes = (): string[] =>
    participants.map((id) => {
      const decided = network.log.find(
        (entry) => entry.node === id && entry.kind === 'indication' && entry.indication.kind === 'decided',
      );
      if (decided?.kind === 'indication') return decided.indication.decision;
      return network.isUp(id) ? 'blocked' : 'down';
    });

  for (const id of participants) network.request(id, { kind: 'vote', vote: 'yes' });
  network.request(COORDINATOR, { kind: 'begin' });
  // The prepares take one tick and the votes another. The coordinator then writes its next phase.
  network.run(2);
  const isNear = (id: string): boolean => id === COORDINATOR || id === NEAR;
  network.connected = (from, to) => isNear(from) === isNear(to);
  network.run(3);
  if (fault === 'crash') {
    network.crash(COORDINATOR);
    network.crash(NEAR);
    network.connected = () => true;
  }
  network.run(FAULT_TICKS);
  const during = outcomes();
  network.connected = () => true;
  for (const id of network.ids) network.restart(id);
  network.run(FAULT_TICKS);
  return { 'n2, n3, n4 during the fault': during.join(', '), 'after recovery': outcomes().join(', ') };
}

const results = {
  '2PC, n1 and n2 crash': run(twoPhaseCommit, 'crash'),
  '3PC, n1 and n2 crash': run(threePhaseCommit, 'crash'),
  '2PC, n1 and n2 are cut off': run(twoPhaseCommit, 'partition'),
  '3PC, n1 and n2 are cut off': run(threePhaseCommit, 'partition'),
};
console.table(results);
console.log(`Two-phase commit blocks during both faults, and then all participants agree.
Three-phase commit lets the survivors of a crash decide. It cannot tell a partition from a crash,
so each side decides alone: n2 has the precommit and commits, and n3 and n4 abort.`);

assert.deepEqual(
  Object.values(results).map((row) => Object.values(row)),
  [
    ['commit, blocked, blocked', 'commit, commit, commit'],
    ['down, abort, abort', 'abort, abort, abort'],
    ['commit, blocked, blocked', 'commit, commit, commit'],
    ['commit, abort, abort', 'commit, abort, abort'],
  ],
);
