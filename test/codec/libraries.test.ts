import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { inspect } from 'node:util';
import axios from 'axios';
import { createSystem } from 'troupe';
import { afterAll, expect, it } from 'vitest';
import { z } from 'zod';
import { simulateActors } from '../simulate.ts';
import { Client } from './fixtures/libraries.ts';

const system = await createSystem({ nodes: 1, askTimeout: 60_000, logLevel: 'fatal' });
const client = await system.spawn(Client, undefined, { node: 'n1' });
afterAll(() => system[Symbol.asyncDispose]());

it("zod's errors keep their class and issues, whether thrown or returned", async () => {
  const caught = (error: unknown) => error;
  for (const error of [
    await client.ask.parse({}).catch(caught),
    await client.ask.reject().catch(caught),
    (await client.ask.safeParse({})).error,
  ]) {
    expect(error).toBeInstanceOf(z.ZodError);
    expect(z.flattenError(error as z.ZodError).fieldErrors).toEqual({ email: [expect.any(String)] });
  }
});

it('an axios error keeps its status and response, but nothing of its request', async () => {
  await using server = createServer((_request, response) => {
    response.writeHead(429, { 'retry-after': '3', 'set-cookie': 'session=hunter2' }).end('{"reason":"quota"}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const error = await client.ask
    .post(new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/?key=hunter2`))
    .catch((thrown) => thrown);
  expect(axios.isAxiosError(error)).toBe(true);
  expect(error).toMatchObject({
    status: 429,
    response: { status: 429, data: { reason: 'quota' }, headers: { 'retry-after': '3' } },
  });
  expect(inspect(error, { depth: null, showHidden: true })).not.toContain('hunter2');
});

it('a worker and its compute task share memory with the caller', async () => {
  const counter = new Int32Array(new SharedArrayBuffer(4));
  Atomics.add(await client.ask.delegate(await client.ask.increment(counter)), 0, 1);
  expect(counter[0]).toBe(3);
});

it('simulated nodes share memory too', async () => {
  await simulateActors({ nodes: 1 }, async (simulated) => {
    const counter = new Int32Array(new SharedArrayBuffer(4));
    await (await simulated.spawn(Client, undefined, { node: 'n1' })).ask.increment(counter);
    expect(counter[0]).toBe(1);
  });
});
