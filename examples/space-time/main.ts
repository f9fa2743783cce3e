/**
 * Draws a space-time diagram of a running system. Three threads pass a parcel around and one is killed halfway. The
 * trace still contains that thread's earlier events.
 *
 * `node examples/space-time/main.ts [FILE.html]`
 */

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { type Vector, vectorClock } from 'troupe/clocks';
import { drawAsHtml, drawForTerminal, liveStory } from 'troupe/sim';
import '../textbook/outlive-reader.ts';
import { Delivered, Station } from './station.ts';

const NODES = ['n1', 'n2', 'n3'];

await using system = await createSystem({
  nodes: 3,
  clock: 'vector',
  trace: true,
  logLevel: 'fatal',
});
const ring = await Promise.all(
  NODES.map((node) => system.spawn(Station, undefined, { node, name: `station-${node}` })),
);
const [first, second, third] = ring as [(typeof ring)[0], (typeof ring)[0], (typeof ring)[0]];

async function round(hops: number): Promise<void> {
  // Use ask, because the parcel comes from a different sender and could overtake a tell.
  await Promise.all([first.ask.next(second), second.ask.next(third), third.ask.next(first)]);
  for (let tries = 0; !(await first.ask.isReached()); tries++) assert.ok(tries < 100, 'n1 reaches n2');
  const isDelivered = new Promise((resolve) => system.subscribe(Delivered, resolve));
  first.tell.parcel(hops);
  await isDelivered;
}

await round(3);
// The node and its station restart automatically. The station keeps its ref but loses its state.
await system.kill('n2');
await system.whenUp('n2');
await round(2);

const trace = system.trace();
const story = liveStory(trace, { title: 'Three stations, of which one is killed' });
console.log(drawForTerminal(story, { columns: process.stdout.columns ?? 120, eventsMax: 40 }));
const file = process.argv[2] ?? join(tmpdir(), 'space-time.html');
await writeFile(file, drawAsHtml(story));
console.log(`Open the full diagram in a browser: ${file}`);

const handled = trace.events.filter(({ kind, text }) => kind === 'begin' && text === 'parcel');
assert.deepEqual(
  handled.map(({ node, life }) => `${node}#${life}`),
  ['n1#1', 'n2#1', 'n3#1', 'n1#1', 'n1#1', 'n2#2', 'n3#1'],
);
const [causes, effects] = [handled.slice(0, 4), handled.slice(4)];
for (const hops of [causes, effects])
  for (const [at, { stamp }] of hops.entries())
    if (at > 0) assert.equal(vectorClock.compare(hops[at - 1]?.stamp as Vector, stamp as Vector), 'before');
assert.ok(trace.lives.some(({ node, life, ended }) => node === 'n2' && life === 1 && ended !== undefined));
