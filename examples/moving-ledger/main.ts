/**
 * Moves a PBFT group to four new nodes, one replica at a time, while a client makes transfers. Every result is compared
 * with that of an unreplicated ledger. The group then restarts without the stores and the private keys of its founders.
 */
import assert from 'node:assert/strict';
import { mkdtempDisposable, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';
import '../textbook/outlive-reader.ts';
import { ledger, type Transfer } from '../byzantine-ledger/ledger.ts';
import { MovingLedger } from './ledger.ts';

const founders = ['n1', 'n2', 'n3', 'n4'];
const successors = ['n5', 'n6', 'n7', 'n8'];
const PATIENT = { timeout: 60_000 };

await using folder = await mkdtempDisposable(join(tmpdir(), 'moving-ledger-'));
await using system = await createSystem({ nodes: 8, logLevel: 'error' });
const options = { machine: MovingLedger, storage: { directory: folder.path, create: true } };
const handle = await pbft.start(system, { ...options, nodes: founders, keys: pbft.generateKeys({ nodes: founders }) });

const expected = ledger.create();
const names = [...expected.keys()];
let transfers = 0;
let isMoving = true;

async function keepTransferring(): Promise<void> {
  for (; isMoving; transfers++) {
    const [from = '', to = ''] = [names[transfers % 3], names[(transfers + 1) % 3]];
    const command: Transfer = { from, to, amount: 1 + ((transfers * 37) % 150) };
    assert.equal(await handle.propose(command, PATIENT), ledger.apply(expected, command, undefined as never));
  }
}

async function move(): Promise<void> {
  for (const [at, successor] of successors.entries()) {
    await handle.addMember(successor);
    await handle.removeMember(founders[at] as string);
    console.log(
      `After ${transfers} transfers, the replicas are ${[...(await handle.listMembers()).keys()].join(', ')}.`,
    );
  }
  isMoving = false;
}

await Promise.all([keepTransferring(), move()]);

// The new replicas keep their keys in their stores. This key set has their public keys, and the client's private key.
const keys = await handle.currentKeys();
await handle.close();
for (const founder of founders) await rm(join(folder.path, founder), { recursive: true });

await using moved = await pbft.start(system, { ...options, nodes: successors, keys });
const balances = await moved.read(null, PATIENT);
assert.deepEqual(balances, expected);
console.log(`All ${transfers} results were correct, and the group has restarted without its founders.`);
console.log(`Balances: ${[...balances].map(([name, balance]) => `${name} ${balance}`).join(', ')}`);
