/**
 * A durable key-value store replicated by Raft on three threads. While clients use it, one leader is killed and another
 * hangs. Finally, the clients' history is checked for linearizability.
 *
 * Use `--nodes 5` for five replicas, and `--json` to print one JSON object.
 */

import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createSystem } from 'troupe';
import { checkLinearizability, keyValue, reportLinearizability } from 'troupe/check';
import { bootstrap, KeyValueStore, start } from 'troupe/raft';
import '../textbook/outlive-reader.ts';
import { Clients } from './clients.ts';
import { Hog } from './hog.ts';
import { Store } from './store.ts';

const { values } = parseArgs({ options: { nodes: { type: 'string', default: '3' }, json: { type: 'boolean' } } });
const count = Number(values.nodes);
assert(Number.isInteger(count) && count >= 3, `Expected --nodes to be an integer of at least 3, got ${values.nodes}.`);
const names = Array.from({ length: count }, (_, at) => `n${at + 1}`);
const say = (line: string): void => {
  if (values.json !== true) console.log(line);
};

// Created first so that it is removed last, after the members have stopped.
await using folder = await mkdtempDisposable(join(tmpdir(), 'replicated-store-'));
const directory = folder.path;
await bootstrap({ name: 'Store', nodes: names, directory });

// A hung thread is terminated after five seconds. Logging is off because this program prints the faults.
await using system = await createSystem({
  nodes: names.map((name) => ({ name, hangTimeout: 5_000 })),
  logLevel: 'fatal',
});
await using handle = await start(system, { machine: Store, nodes: names, storage: { directory } });
using store = new KeyValueStore(handle);
const clients = new Clients(store, 8, 5);
await clients.nextWrite();
say(`${count} nodes with leader ${handle.leader}; 8 clients are reading and writing`);
await sleep(500);

async function disturb(what: string, act: (leader: string) => Promise<void>) {
  const leader = handle.leader ?? 'n1';
  clients.takeLongestPause();
  await act(leader);
  await clients.nextWrite();
  await system.whenUp(leader);
  await sleep(500);
  const pause = Math.round(clients.takeLongestPause());
  say(`leader ${leader} ${what}: writes paused for ${pause} ms; the leader is now ${handle.leader}`);
  return { what, leader, pauseMilliseconds: pause };
}

const faults = [
  await disturb('was killed', (leader) => system.kill(leader)),
  await disturb('hung', async (leader) => {
    const hog = await system.spawn(Hog, undefined, { node: leader, restart: 'temporary' });
    hog.tell.hang();
    // Give the thread time to start hanging. It cannot confirm that itself.
    await sleep(50);
  }),
];
const history = await clients.stop();

const began = performance.now();
const result = checkLinearizability(history, keyValue(), { milliseconds: 30_000, now: () => performance.now() });
const milliseconds = Math.round(performance.now() - began);
say(
  `${clients.acknowledged} writes acknowledged, ${clients.unknown} calls without an answer; the history is ${
    result.verdict === 'ok' ? 'linearizable' : result.verdict
  } (checked in ${milliseconds} ms)`,
);
if (result.verdict !== 'ok') say(reportLinearizability(history, keyValue(), result).lines.join('\n'));
if (values.json === true) {
  const { acknowledged, unknown } = clients;
  console.log(JSON.stringify({ nodes: count, faults, acknowledged, unknown, verdict: result.verdict, milliseconds }));
}
assert.equal(result.verdict, 'ok');
