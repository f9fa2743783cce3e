/**
 * A session store with five members, each on its own thread. While sessions are being written, two members join and one
 * is killed. The program compares the keys moved with the ideal, and checks that no acknowledged write was lost.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { start } from 'troupe/dht';
import '../textbook/outlive-reader.ts';
import { type Session, WebServer } from './web-server.ts';

const USERS = Array.from({ length: 5_000 }, (_, n) => `user-${n}`);
const REPLICAS = 3;
const BATCH = 50;

// The log would only repeat that a node was killed.
await using system = await createSystem({ nodes: 7, logLevel: 'fatal' });
await using store = await start<Session>(system, {
  name: 'sessions',
  nodes: ['n1', 'n2', 'n3', 'n4', 'n5'],
  n: REPLICAS,
  level: 'read-your-writes',
});
const server = await system.spawn(WebServer, undefined, { node: 'main' });

/** The number of each user's latest acknowledged request. */
const acknowledged = new Map<string, number>();
let requests = 0;
let failures = 0;

async function serveBatch(): Promise<void> {
  const sessions = Array.from({ length: BATCH }, () => ({
    user: USERS[requests % USERS.length]!,
    request: ++requests,
  }));
  const saved = await server.ask.save(sessions, { timeout: 30_000 });
  for (const [at, { user, request }] of sessions.entries()) {
    if (saved[at]) acknowledged.set(user, request);
    else failures++;
  }
}

while (acknowledged.size < USERS.length) await serveBatch();
console.log(`5 members hold ${USERS.length} sessions, ${REPLICAS} copies of each`);

let isLoaded = true;
const load = (async () => {
  while (isLoaded) await serveBatch().then(() => sleep(2));
})();

for (const member of ['n6', 'n7']) {
  await store.join(member);
  // Members that stay only give keys away, so the new member's keys are the copies that moved.
  const { members } = await store.status();
  const status = members.get(member);
  assert(status !== undefined && !(status instanceof Error));
  const moved = status.keys - status.hints;
  const ideal = Math.round((USERS.length * REPLICAS) / members.size);
  console.log(
    `${member} joined: ${moved} copies moved, ideal ${ideal} (${(moved / ideal).toFixed(2)} times the ideal)`,
  );
  assert(moved < 1.25 * ideal, 'a join must move about its share of the keys');
}

await system.kill('n2');
await system.whenUp('n2');
const { keys } = await store.rebalanced();
console.log(`n2 was killed and came back empty: ${keys} missing copies were restored from the other replicas`);

isLoaded = false;
await load;

// A write that was not acknowledged may have taken effect, so a later request is acceptable.
const stored = await Promise.all(USERS.map((user) => store.get(user)));
const lost = USERS.filter((user, at) => (stored[at]?.request ?? 0) < acknowledged.get(user)!);
console.log(`${requests - failures} writes acknowledged, ${failures} not acknowledged, ${lost.length} lost`);
assert.deepEqual(lost, []);
