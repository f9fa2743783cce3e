/** Two threads play ping-pong with many balls: as actors, and then on a bare MessagePort. */
import assert from 'node:assert/strict';
import { on } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { createSystem } from 'troupe';
import { format, type Part, perSecond, SYSTEM } from './part.ts';
import { Player } from './player.ts';

const BALLS = 200;
/** The hits of each ball. The numbers are even, so the server makes the last hit. */
const HITS = { warmUp: 500, timed: 2_500 };
const TIMEOUT_MS = 60_000;

export const messages: Part = {
  title: 'Messages',
  example: 'ping-pong',
  run: async () => ({
    rate: `${await withActors()}/s (MessagePort: ${await withPorts()}/s)`,
    fault: 'one of two threads was killed between games; its ref still works',
    check: `${format(BALLS * HITS.timed)} messages crossed between the threads, and all were counted`,
  }),
};

async function withActors(): Promise<string> {
  await using system = await createSystem({ ...SYSTEM, nodes: 2 });
  const server = await system.spawn(Player, undefined, { node: 'n1' });
  const other = await system.spawn(Player, undefined, { node: 'n2' });
  const score = async (): Promise<number> => (await server.ask.hits()) + (await other.ask.hits());
  async function play(hits: number): Promise<string> {
    await Promise.all([server.ask.meet(other), other.ask.meet(server)]);
    const expected = BALLS * hits;
    const startedAt = performance.now();
    for (let ball = 0; ball < BALLS; ball++) other.tell.ball(hits);
    while ((await score()) < expected && performance.now() - startedAt < TIMEOUT_MS) await sleep(5);
    assert.equal(await score(), expected);
    return perSecond(BALLS * hits, startedAt);
  }
  await play(HITS.warmUp);
  await system.kill('n2');
  await system.whenUp('n2');
  await play(HITS.warmUp);
  return await play(HITS.timed);
}

async function withPorts(): Promise<string> {
  const { port1, port2 } = new MessageChannel();
  const start = (port: MessagePort): Worker =>
    new Worker(new URL('./port-player.ts', import.meta.url), { workerData: port, transferList: [port] });
  await using server = start(port1);
  await using _other = start(port2);
  const finished = on(server, 'message');
  async function play(hits: number): Promise<string> {
    const startedAt = performance.now();
    for (let ball = 0; ball < BALLS; ball++) server.postMessage(hits);
    for (let ball = 0; ball < BALLS; ball++) await finished.next();
    return perSecond(BALLS * hits, startedAt);
  }
  await play(HITS.warmUp);
  return await play(HITS.timed);
}
