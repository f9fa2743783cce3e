import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { gzipSync } from 'node:zlib';
import { serve } from '@hono/node-server';
import axios from 'axios';
import express from 'express';
import Fastify from 'fastify';
import { Hono } from 'hono';
import PQueue from 'p-queue';
import pRetry from 'p-retry';
import { expect, it } from 'vitest';
import { WebSocketServer, WebSocket as WsClient } from 'ws';
import { passes, resultOf } from './scenario.fixture.ts';

/** An order passes through Fastify, fetch, Hono, axios, Express and axios again, to a bank that compresses its answers. */
const processes = {
  async front(): Promise<void> {
    const order = async () =>
      (await fetch('http://shop:3000', { method: 'POST', signal: AbortSignal.timeout(1_000) })).json();
    const app = Fastify({ logger: true }).post('/', () =>
      pRetry(order, { retries: 2, minTimeout: 50, randomize: true }),
    );
    await app.listen({ port: 3000 });
    process.once('SIGTERM', () => app.close());
  },
  shop(): void {
    const app = new Hono().post('/', async (c) =>
      c.json((await axios.post('http://billing:3000', { id: randomUUID() })).data),
    );
    serve({ fetch: app.fetch, port: 3000, overrideGlobalObjects: false });
  },
  billing(): void {
    const app = express().use(express.json());
    app.post('/', async ({ body }, response) => {
      response.json((await axios.post('https://bank.test', body, { timeout: 500 })).data);
    });
    app.listen(3000);
  },
};

async function placeOrders(options: Parameters<typeof passes>[2]) {
  const charged: string[] = [];
  const confirmed: string[] = [];
  const { hash, faults } = await passes<Record<string, unknown>>(
    processes,
    async (world) => {
      world.serve('https://bank.test', async (request) => {
        const body = await request.text();
        charged.push(body);
        return new Response(gzipSync(body), { headers: { 'content-encoding': 'gzip' } });
      });
      const order = async (): Promise<void> => {
        const response = await world.fetch('http://front:3000', { method: 'POST' });
        if (response.ok) confirmed.push(await response.text());
      };
      for (let round = 0; round < 5; round++) await Promise.allSettled([order(), order(), order(), world.sleep(300)]);
      await world.restart('front');
    },
    options as object,
  );
  return { hash, faults, charged, confirmed };
}

it('runs Fastify, Hono, Express, fetch and axios unchanged', async () => {
  const { charged, confirmed } = await placeOrders({});
  expect(new Set(charged).size).toBe(15);
  expect(confirmed.toSorted()).toEqual(charged.toSorted());
});

it('repeats their runs under faults, which lose responses after their effects', async () => {
  const kinds = new Set<string>();
  let lost = 0;
  for (const seed of [1, 2, 3, 4]) {
    const first = await placeOrders({ faults: {}, seed });
    expect(await placeOrders({ faults: {}, seed })).toEqual(first);
    for (const kind of Object.keys(first.faults)) kinds.add(kind);
    lost += first.charged.length - first.confirmed.length;
  }
  expect([...kinds]).toEqual(expect.arrayContaining(['connection reset', 'connection stalled']));
  expect(lost).toBeGreaterThan(0);
});

it.each([
  ['ws', () => new WsClient('ws://chat:8080') as unknown as WebSocket],
  ['the global WebSocket', () => new WebSocket('ws://chat:8080')],
])('connects %s to a ws server until its process is killed', async (_name, connect) => {
  const chat = () =>
    new WebSocketServer({ port: 8080, perMessageDeflate: { threshold: 0 } }).on('connection', (socket) =>
      socket.on('message', (message) => socket.send(String(message).toUpperCase())),
    );
  await passes({ chat }, async (world) => {
    const socket = connect();
    const next = (type: string) => new Promise((resolve) => socket.addEventListener(type, resolve));
    await once(socket, 'open');
    socket.send('hello');
    expect(await next('message')).toHaveProperty('data', 'HELLO');
    world.kill('chat');
    expect(await next('close')).toHaveProperty('code', 1006);
  });
});

it("applies p-queue's rate limit and timeout in virtual time", async () => {
  const results = await resultOf(async () => {
    const queue = new PQueue({ interval: 10_000, intervalCap: 2, timeout: 5_000 });
    const start = Date.now();
    const starts = await queue.addAll(Array.from({ length: 5 }, () => () => Date.now() - start));
    return [...starts, await queue.add(() => new Promise(() => {})).catch(({ name }) => name)];
  });
  expect(results).toEqual([0, 0, 10_000, 10_000, 20_000, 'TimeoutError']);
});
