/**
 * Runs twelve protocols on three threads. The `.sim.ts` files simulate them, with planted mistakes:
 *
 *     npx troupe sim ./examples/protocols/abd.sim.ts --seeds 1000
 *     npx troupe sim ./examples/protocols/abd.sim.ts --seeds 1000 --bug no-write-back
 */
import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { Abd } from './abd.ts';
import { Bracha } from './bracha.ts';
import { Fifo } from './broadcasts.ts';
import { Chain } from './chain.ts';
import { Gossip } from './gossip.ts';
import { RaftLog } from './log.ts';
import { Paxos } from './paxos.ts';
import { PrimaryBackup } from './primary-backup.ts';
import { Numbers } from './ricart-agrawala.ts';
import { Sessions } from './sessions.ts';
import { Shards } from './shards.ts';
import { TwoPhase } from './two-phase.ts';

const nodes = ['n1', 'n2', 'n3'];
const options = { nodes, storage: 'memory' } as const;
await using system = await createSystem({ nodes: 3 });

await using register = await Abd.start(system, options);
await register.ask.write('blue', { member: 'n1' });
assert.equal(await register.ask.read(undefined, { member: 'n3' }), 'blue');
console.log('ABD: n3 reads what n1 wrote');

await using store = await Chain.start(system, options);
await store.ask.put({ key: 'colour', value: 'green' });
assert.equal(await store.ask.get('colour'), 'green');
console.log('Chain replication: the update has reached the tail');

await using counter = await Gossip.start(system, options);
await Promise.all(nodes.map((member) => counter.ask.add(2, { member })));
for (let polls = 0; polls < 1_000 && (await counter.ask.read()) < 6; polls++) await setTimeout(10);
assert.equal(await counter.ask.read(), 6);
console.log('Gossip: the counter has converged to 6');

await using log = await RaftLog.start(system, options);
for (const value of ['placed', 'paid', 'shipped']) await log.ask.append({ key: 'orders', value });
await log.ask.commit({ key: 'orders', offset: 2 });
assert.deepEqual(await log.ask.poll({ key: 'orders', offset: await log.ask.committed('orders') }), ['shipped']);
console.log('Log: the consumer resumes at its committed offset');

await using paxos = await Paxos.start(system, options);
const chosen = new Set(await Promise.all(nodes.map((member) => paxos.ask.propose(member, { member }))));
assert.equal(chosen.size, 1);
console.log('Paxos: three proposers agree on', ...chosen);

await using sharded = await Shards.start(system, options);
await sharded.ask.put({ key: 'colour', value: 'red' });
await sharded.ask.move('colour');
assert.equal(await sharded.ask.get('colour'), 'red');
console.log('Shards: the value has moved to the other table');

await using bank = await TwoPhase.start(system, options);
await assert.rejects(bank.ask.transfer(-101), /Insufficient funds/);
assert.deepEqual(await bank.ask.transfer(30), { east: 70, west: 130 });
console.log('Two-phase commit: one transfer has aborted, and one has committed');

await using broadcast = await Bracha.start(system, options);
await broadcast.ask.add(7, { member: 'n2' });
assert.deepEqual(await broadcast.ask.read(undefined, { member: 'n2' }), [7]);
console.log('Bracha: n2 has delivered its broadcast');

await using ordered = await Fifo.start(system, options);
for (const value of [1, 2, 3]) await ordered.ask.add(value, { member: 'n1' });
const delivered = () => ordered.ask.read(undefined, { member: 'n3' });
for (let polls = 0; polls < 1_000 && (await delivered()).length < 3; polls++) await setTimeout(10);
assert.deepEqual(await delivered(), [1, 2, 3]);
console.log('FIFO broadcast: n3 has delivered the messages of n1 in order');

await using numbers = await Numbers.start(system, options);
const issued = await Promise.all(nodes.map((member) => numbers.ask.generate(undefined, { member })));
assert.deepEqual(issued.toSorted(), [1, 2, 3]);
console.log('Ricart-Agrawala: three members have held the lock in turn');

await using replicas = await PrimaryBackup.start(system, options);
await replicas.ask.write('amber', { member: 'n2' });
assert.equal(await replicas.ask.read(undefined, { member: 'n3' }), 'amber');
console.log('Primary and backups: n3 reads what n2 wrote');

await using sessions = await Sessions.start(system, options);
await sessions.ask.put({ key: 'ada', value: 'signed in' }, { member: 'n1' });
assert.equal(await sessions.ask.get('ada', { member: 'n3' }), 'signed in');
console.log('Sessions: the DHT has stored a key, and the members trust', await sessions.ask.leader());
