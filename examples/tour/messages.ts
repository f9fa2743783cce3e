/** Two threads play ping-pong with many balls: as actors, and then on a bare MessagePort. */
import assert from 'node:assert/strict';
import { on } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { createSystem } from 'troupe';
import { format, type Part, SYSTEM } from './part.ts';
import { Player } from './player.ts';
import { measureRate } from './rate.ts';

const BALLS = 500;
/** The hits of each ball in a game. The number is even, so the server makes the last hit. */
const HITS = 200;
const GAME = { warmUp: 700, operationsPerCall: BALLS * HITS };
const TIMEOUT_MS = 60_000;

export const messages: Part = {
  title: 'Messages',
  example: 'ping-pong',
  run: async () => ({
    rate: `${await withActors()}/s (MessagePort: ${await withPorts()}/s)`,
    load: `small objects between two threads, ${BALLS} in flight`,
    fault: 'one of two threads was killed between games; its ref still works',
    check: `all ${format(BALLS * HITS)} messages of the next game were counted`,
  }),
};

async function withActors(): Promise<string> {
  await using system = await createSystem({ ...SYSTEM, nodes: 2 });
  const server = await system.spawn(Player, undefined, { node: 'n1' });
  const other = await system.spawn(Player, undefined, { node: 'n2' });
  const score = async (): Promise<number> => (await server.ask.hits()) + (await other.ask.hits());
  async function play(): Promise<void> {
    await Promise.all([server.ask.meet(other), other.ask.meet(server)]);
    const startedAt = performance.now();
    for (let id = 0; id < BALLS; id++) other.tell.ball({ id, left: HITS });
    while ((await score()) < BALLS * HITS && performance.now() - startedAt < TIMEOUT_MS) await sleep(2);
    assert.equal(await score(), BALLS * HITS);
  }
  const rate = await measureRate(play, GAME);
  await system.kill('n2');
  await system.whenUp('n2');
  await play();
  return rate;
}

async function withPorts(): Promise<string> {
  const { port1, port2 } = new MessageChannel();
  const start = (port: MessagePort): Worker =>
    new Worker(new URL('./port-player.ts', import.meta.url), { workerData: port, transferList: [port] });
  await using server = start(port1);
  await using _other = start(port2);
  const finished = on(server, 'message');
  async function play(): Promise<void> {
    for (let id = 0; id < BALLS; id++) server.postMessage({ id, left: HITS });
    for (let id = 0; id < BALLS; id++) await finished.next();
  }
  return await measureRate(play, GAME);
}
