import { createSystem, type System } from 'troupe';
import * as lock from 'troupe/lock';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { Worker } from './actors.fixture.ts';
import { LONG_TTL } from './conformance.fixture.ts';
import { clientFaults } from './faults.fixture.ts';

// The members share the test's thread, so its pauses and clock jumps affect the servers too.
describe('embedded locks on one thread', () => {
  let system: System;
  beforeAll(async () => {
    system = await createSystem({ logLevel: 'error' });
    await lock.start(system, { nodes: { a: 'main', b: 'main', c: 'main' } });
  });
  afterAll(() => system[Symbol.asyncDispose]());

  clientFaults({ isFair: true, open: (options) => lock.attach(system, options) });
});

describe('embedded locks on disk', () => {
  function settings(): lock.StartOptions {
    const directory = testDirectory();
    return { storage: { directory }, ttl: LONG_TTL, requestTimeout: 60_000 };
  }

  it('restart: keeps locks and tokens when every member is killed, and when the system restarts', async () => {
    const options = settings();
    let token: number;
    {
      await using system = await createSystem({ nodes: 3, logLevel: 'fatal' });
      await using locks = await lock.start(system, options);
      const held = await locks.lock('k');
      const worker = await system.spawn(Worker, undefined, { node: 'n1' });
      const killed = await worker.ask.take({ key: 'killed', ttl: 1_000 }, { timeout: 60_000 });
      await Promise.all(['n1', 'n2', 'n3'].map((node) => system.kill(node)));
      expect(await locks.tryLock('k')).toBeNull();
      await held.unlock();
      ({ token } = await locks.lock('killed'));
      expect(token).toBeGreaterThan(killed.token);
    }
    await using system = await createSystem({ nodes: 3, logLevel: 'fatal' });
    await using locks = await lock.start(system, options);
    expect((await locks.lock('killed')).token).toBeGreaterThan(token);
  });
});
