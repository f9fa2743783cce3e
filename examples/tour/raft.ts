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
import { format, type Part, perSecond, SYSTEM } from './part.ts';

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
    const startedAt = performance.now();
    const clients = new Clients(store, CLIENTS, 0);
    await using stopping = new AsyncDisposableStack();
    stopping.defer(async () => void (await clients.stop()));
    await sleep(1_500);
    do await clients.nextWrite();
    while (typeof handle.leader !== 'string');
    const { leader } = handle;
    clients.takeLongestPause();
    await system.kill(leader);
    await clients.nextWrite();
    await sleep(1_500);
    const pause = clients.takeLongestPause();
    const rate = perSecond(clients.acknowledged, startedAt);
    const history = await clients.stop();
    const { verdict } = checkLinearizability(history, keyValue(), {
      milliseconds: 30_000,
      now: () => performance.now(),
    });
    assert.equal(verdict, 'ok');
    // A history in which every call failed is linearizable too.
    assert.ok(clients.acknowledged > 0, 'No write was acknowledged.');
    return {
      rate: `${rate} writes/s to files from ${CLIENTS} clients`,
      fault: `the leader ${leader} was killed; writes paused for ${format(pause)} ms`,
      check: `the history of ${format(clients.acknowledged)} writes and their reads is linearizable`,
    };
  },
};
