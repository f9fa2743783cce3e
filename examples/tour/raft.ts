/** Clients use a durable Raft store while its leader is killed. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { checkLinearizability, keyValue } from 'troupe/check';
import { KeyValueStore, start } from 'troupe/raft';
import { Clients } from '../replicated-store/clients.ts';
import { Store } from '../replicated-store/store.ts';
import { format, type Part, SYSTEM } from './part.ts';
import { measureRate } from './rate.ts';

const IN_FLIGHT = 256;
const VALUE = 'x'.repeat(64);
const CLIENTS = 16;

export const raft: Part = {
  title: 'Raft',
  example: 'replicated-store',
  async run() {
    const directory = mkdtempSync(join(tmpdir(), 'troupe-tour-'));
    process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
    await using system = await createSystem({ ...SYSTEM, nodes: 3 });
    await using handle = await start(system, {
      machine: Store,
      nodes: ['n1', 'n2', 'n3'],
      storage: { directory, create: true },
    });
    using store = new KeyValueStore(handle);
    const put = (n: number) => store.put(`load-${n % 1_000}`, VALUE, { timeout: 60_000 });
    const rate = await measureRate(put, { callers: IN_FLIGHT, warmUp: 2_500 });
    const clients = new Clients(store, CLIENTS, 0);
    await using stopping = new AsyncDisposableStack();
    stopping.defer(async () => void (await clients.stop()));
    await sleep(400);
    do await clients.nextWrite();
    while (typeof handle.leader !== 'string');
    const { leader } = handle;
    clients.takeLongestPause();
    await system.kill(leader);
    await clients.nextWrite();
    await sleep(400);
    const pause = clients.takeLongestPause();
    const history = await clients.stop();
    const { verdict } = checkLinearizability(history, keyValue(), {
      milliseconds: 30_000,
      now: () => performance.now(),
    });
    assert.equal(verdict, 'ok');
    // A history in which every call failed is linearizable too.
    assert.ok(clients.acknowledged > 0, 'No write was acknowledged.');
    return {
      rate: `${rate} writes/s on 3 members`,
      load: `puts of ${VALUE.length} bytes, each synced to disk by a majority, ${IN_FLIGHT} in flight`,
      fault: `the leader ${leader} was killed; writes paused for ${format(pause)} ms`,
      check: `the history of ${CLIENTS} clients, with ${format(clients.acknowledged)} writes, is linearizable`,
    };
  },
};
