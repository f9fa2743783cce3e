/**
 * Four PBFT replicas on threads keep a ledger. One of them equivocates as the primary, and then forges and replays
 * messages as a backup. Every result is compared with that of an unreplicated ledger.
 */
import assert from 'node:assert/strict';
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';
import '../textbook/outlive-reader.ts';
import { Ledger, LIAR, ledger, type Transfer } from './ledger.ts';

const nodes = ['n1', 'n2', 'n3', 'n4'];
const keys = pbft.generateKeys({ nodes });
await using system = await createSystem({ nodes: 4, logLevel: 'error' });
await using handle = await pbft.start(system, { machine: Ledger, nodes, keys, storage: 'memory' });

handle.watch(({ node, indication }) => {
  if (node === LIAR) return;
  if (indication.kind === 'equivocation-detected') console.log(`  ${node} holds two conflicting signed proposals`);
  if (indication.kind === 'view-changed')
    console.log(`  ${node} enters view ${indication.view} under ${indication.primary}`);
});

const expected = ledger.create();
const names = [...expected.keys()];
let transfers = 0;

async function transfer(count: number): Promise<void> {
  for (const end = transfers + count; transfers < end; transfers++) {
    const [from = '', to = ''] = [names[transfers % 3], names[(transfers + 1) % 3]];
    const command: Transfer = { from, to, amount: 1 + ((transfers * 37) % 150) };
    assert.equal(
      await handle.propose(command, { timeout: 60_000 }),
      ledger.apply(expected, command, undefined as never),
    );
  }
}

console.log(`${LIAR} is the primary. It proposes different batches to different backups under one sequence number.`);
await transfer(5);
let proofs = await handle.proofs();
for (const deadline = Date.now() + 30_000; proofs.length === 0 && Date.now() < deadline; proofs = await handle.proofs())
  await transfer(1);
assert.deepEqual(
  proofs.map(({ replica }) => replica),
  [LIAR],
);
for (const proof of proofs) {
  pbft.verifyEquivocation(proof, { group: handle.name, nodes: handle.nodes }, pbft.verifierOf(keys));
  console.log(`Caught: ${proof.replica} signed two batches for sequence ${proof.sequence} of view ${proof.view}.`);
  console.log('The proof verifies with public keys alone.');
}

console.log(
  `\n${LIAR} is now a backup. It impersonates other replicas, replays old messages and falsifies its replies.`,
);
await transfer(200);
let dropped = 0;
for (const [node, status] of await handle.status()) {
  if (node === LIAR || status instanceof Error) continue;
  const reasons = Object.entries(status.dropped);
  dropped += reasons.reduce((sum, [, count]) => sum + count, 0);
  console.log(`  ${node} dropped: ${reasons.map(([reason, count]) => `${count} ${reason}`).join(', ')}`);
}
assert.ok(dropped > 0, 'The correct replicas dropped no message.');

const balances = await handle.read(null);
assert.deepEqual(balances, expected);
console.log(`\nAll ${transfers} results were correct. The client accepts only a result that two replicas agree on.`);
console.log(`Balances: ${[...balances].map(([name, balance]) => `${name} ${balance}`).join(', ')}`);
