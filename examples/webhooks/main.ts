/** Runs the service on real threads, disks and sockets, and checks its deliveries. `--serve` only starts it. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import pRetry from 'p-retry';
import { json, Receiver, SECRET } from './customer.ts';
import { startService } from './service.ts';

const EVENTS = Array.from({ length: 20 }, (_, index) => `event-${index}`);
const POLL = { retries: 600, minTimeout: 100, factor: 1 };

if (process.argv.includes('--serve')) console.log((await startService()).status);
else await demonstrate();

async function demonstrate(): Promise<void> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'troupe-webhooks-'));
  const receiver = new Receiver();
  await using server = unreliableServer(receiver).listen(0, '127.0.0.1');
  await once(server, 'listening');
  Object.assign(process.env, {
    HOST: '127.0.0.1',
    PORT: '0',
    ROLE: 'all',
    DATA: directory.path,
    DATABASE_URL: '',
    LOG_LEVEL: 'error',
  });
  const service = await startService();
  const send = async (method: string, path: string, body: unknown): Promise<number> =>
    (await fetch(`${service.url}/subscriptions/${path}`, json(method, body))).status;
  try {
    assert.equal(await send('PUT', 'acme', { url: 'nowhere' }), 400);
    assert.equal(await send('POST', 'acme/events', { id: 'early', type: 'paid' }), 409);
    const target = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/hooks`, secret: SECRET };
    await pRetry(async () => assert.equal(await send('PUT', 'acme', target), 200), POLL);
    console.log('The subscription is verified.');

    for (const id of [...EVENTS, ...EVENTS]) assert.equal(await send('POST', 'acme/events', { id, type: 'paid' }), 202);
    await pRetry(() => assert.ok(receiver.handled.length >= EVENTS.length && receiver.repeated > 0), POLL);
  } finally {
    await service.stop();
  }
  assert.deepEqual(receiver.handled.toSorted(), EVENTS.toSorted());
  console.log(`${EVENTS.length} events were published twice and handled once, although responses were lost.`);
}

/** Loses every fifth response, after the receiver has acted. */
function unreliableServer(receiver: Receiver): Server {
  let requests = 0;
  return createServer(async (incoming, outgoing) => {
    const { method, headers } = incoming;
    const init = { method, headers, body: (await text(incoming)) || null } as RequestInit;
    const response = await receiver.answer(new Request(`http://${headers.host}${incoming.url}`, init));
    if (++requests % 5 === 0) outgoing.destroy();
    else outgoing.writeHead(response.status).end(await response.text());
  });
}
