/**
 * A durable key-value store replicated by Raft across three processes, which communicate through a NATS server. While
 * clients use it, the leader's process is killed and restarted. Finally, the clients' history is checked for
 * linearizability.
 *
 * It needs `nats-server`. Use `--json` to print one JSON object.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createSystem } from 'troupe';
import { checkLinearizability, keyValue, reportLinearizability } from 'troupe/check';
import { nats } from 'troupe/nats';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import { attach, KeyValueStore } from 'troupe/raft';
import { Clients } from '../replicated-store/clients.ts';
import { Store } from '../replicated-store/store.ts';
import '../textbook/outlive-reader.ts';

const { values } = parseArgs({ options: { json: { type: 'boolean' } } });
const say = (line: string): void => {
  if (values.json !== true) console.log(line);
};

if (!hasNatsServer()) {
  console.error(
    'This example needs nats-server. Install it with "apt install nats-server" or "brew install nats-server".',
  );
  process.exit(1);
}

await using folder = await mkdtempDisposable(join(tmpdir(), 'troupe-cluster-'));
await using broker = await startNats();
const servers = broker.urls[0] as string;
say(`NATS is listening on ${servers}`);

const running = new Map<string, ChildProcess>();
await using _servers = { [Symbol.asyncDispose]: async () => void (await Promise.all([...running.keys()].map(kill))) };

async function launch(name: string): Promise<void> {
  const child = fork(new URL('./member.ts', import.meta.url), [servers, name, join(folder.path, name)]);
  running.set(name, child);
  await new Promise((resolve, reject) => {
    child.once('message', resolve);
    child.once('exit', (code) => reject(new Error(`Process ${name} exited with code ${code} while it started.`)));
  });
}

async function kill(name: string): Promise<void> {
  const child = running.get(name);
  running.delete(name);
  if (child?.kill('SIGKILL')) await once(child, 'exit');
}

await Promise.all(['a', 'b', 'c'].map(launch));

// This process runs no member. It attaches a client, as any process of the cluster can.
await using system = await createSystem({
  cluster: nats({ servers, name: 'example', process: 'client' }),
  logLevel: 'error',
});
await using handle = await attach(system, { machine: Store });
using store = new KeyValueStore(handle);
const clients = new Clients(store, 8, 5);
await clients.nextWrite();
await sleep(1_000);

while (handle.leader === null) await clients.nextWrite();
const killed = handle.leader;
say(`processes a, b and c are running with leader ${killed}; 8 clients are reading and writing`);
clients.takeLongestPause();
await kill(killed);
await clients.nextWrite();
const pauseMilliseconds = Math.round(clients.takeLongestPause());
say(`process ${killed} was killed: writes paused for ${pauseMilliseconds} ms; the leader is now ${handle.leader}`);

await launch(killed);
// Only a member that has the whole log can become the leader.
await handle.transferLeadership(await rejoined(killed), { timeout: 30_000 });
say(`process ${killed} restarted from its disk, caught up, and leads again`);
await sleep(1_000);

const history = await clients.stop();
const result = checkLinearizability(history, keyValue(), { milliseconds: 30_000, now: () => performance.now() });
const { verdict } = result;
const { acknowledged, unknown } = clients;
say(
  `${acknowledged} writes acknowledged, ${unknown} calls without an answer; the history is ${verdict === 'ok' ? 'linearizable' : verdict}`,
);
if (verdict !== 'ok') say(reportLinearizability(history, keyValue(), result).lines.join('\n'));
if (values.json === true) console.log(JSON.stringify({ killed, pauseMilliseconds, acknowledged, unknown, verdict }));
process.exitCode = verdict === 'ok' ? 0 : 1;

/** Waits until a member answers a linearizable read, for which it must have caught up with the leader. */
async function rejoined(member: string): Promise<string> {
  const read = () => handle.read({ kind: 'get', key: 'probe' }, { node: member });
  for (const deadline = performance.now() + 30_000; ; await sleep(50)) {
    try {
      await read();
      return member;
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}
