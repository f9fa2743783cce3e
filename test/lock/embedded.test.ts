import { createSystem, type System } from 'troupe';
import * as lock from 'troupe/lock';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Ledger, Worker } from './actors.fixture.ts';
import { code, conformance, LONG_TTL, lossOf } from './conformance.fixture.ts';

const INVALID = { code: 'TROUPE_OPTION_INVALID' };

describe('embedded locks on three threads', () => {
  let system: System;
  let locks: lock.Locks;
  beforeAll(async () => {
    system = await createSystem({ nodes: 3 });
    locks = await lock.start(system, { requestTimeout: 60_000 });
  });
  afterAll(() => system[Symbol.asyncDispose]());

  conformance({ isFair: true, open: (options) => lock.attach(system, options) });

  it('serializes actors on different threads', async () => {
    const ledger = await system.spawn(Ledger);
    const workers = await Promise.all(['n1', 'n2', 'n3'].map((node) => system.spawn(Worker, undefined, { node })));
    const rounds = Array.from({ length: 5 }, () => workers).flat();
    await Promise.all(rounds.map((worker) => worker.ask.increment(ledger, { timeout: 120_000 })));
    expect(await ledger.ask.read()).toBe(15);
  });

  it('lets an actor hold a lock across messages, and frees it after the actor stops', async () => {
    const worker = await system.spawn(Worker, undefined, { node: 'n1' });
    await worker.ask.give(await worker.ask.take({ key: 'actor', ttl: LONG_TTL }));
    const { token } = await worker.ask.take({ key: 'actor', ttl: 1_000 });
    await system.stop(worker);
    await using next = await locks.lock('actor');
    expect(next.token).toBeGreaterThan(token);
  });

  it.each([
    ['', {}],
    [7, {}],
    ['k'.repeat(513), {}],
    ['k', null],
    ['k', { ttl: 0 }],
    ['k', { ttl: Number.POSITIVE_INFINITY }],
    ['k', { timeout: Number.NaN }],
    ['k', { autoRenew: 'no' }],
    ['k', { signal: {} }],
    ['k', { metadata: { at: new Date(0) } }],
    ['k', { metadata: { text: 'x'.repeat(5_000) } }],
    ['k', { retries: 3 }],
  ])('rejects bad input %#', async (key, options) => {
    await expect(locks.lock(key as string, options as lock.LockOptions)).rejects.toMatchObject(INVALID);
    expect(await locks.isLocked('k')).toBe(false);
  });
});

describe('embedded locks on one thread', () => {
  it('fails waiters and aborts signals when the system ends', async () => {
    const system = await createSystem();
    const locks = await lock.start(system);
    const held = await locks.lock('k');
    const waiting = expect(locks.lock('k')).rejects.toMatchObject({ code: 'TROUPE_LOCK_CLOSED' });
    await system[Symbol.asyncDispose]();
    await waiting;
    expect(held.signal.reason).toMatchObject({ code: 'TROUPE_LOCK_CLOSED' });
    await locks.close();
  });

  it('names the key in the error of each failed call', async () => {
    await using system = await createSystem();
    const locks = await lock.start(system);
    const held = await locks.lock('k');
    const failure = (name: string, key = 'k') => ({ code: name, data: { key } });
    await expect(locks.lock('k', { timeout: 1 })).rejects.toMatchObject(failure('TROUPE_LOCK_TIMEOUT'));
    await expect(locks.lock('k', { signal: AbortSignal.abort() })).rejects.toMatchObject(
      failure('TROUPE_LOCK_CANCELLED'),
    );
    await expect(locks.unlock({ key: 'k', token: held.token + 1 })).rejects.toMatchObject(
      failure('TROUPE_LOCK_NOT_OWNER'),
    );
    const brief = await locks.lock('brief', { ttl: 300, autoRenew: false });
    expect(await lossOf(brief)).toMatchObject(failure('TROUPE_LOCK_LOST', 'brief'));
  });

  it('releases the lock of withLock however the work ends, and reports a loss', async () => {
    await using system = await createSystem();
    const locks = await lock.start(system, { requestTimeout: 60_000 });
    expect(await locks.withLock('k', async ({ key }) => [key, await locks.isLocked('k')])).toEqual(['k', true]);
    await expect(locks.withLock(['j', 'k'], () => Promise.reject(new Error('work')))).rejects.toThrow('work');
    expect([await locks.isLocked('j'), await locks.isLocked('k')]).toEqual([false, false]);
    const brief = { ttl: 300, autoRenew: false };
    await expect(locks.withLock('k', lossOf, brief)).rejects.toMatchObject(code('LOST'));
    await locks.lock('z');
    await expect(locks.lockAll(['y', 'z'], brief)).rejects.toMatchObject({ ...code('LOST'), data: { key: 'y' } });
    await expect(locks.lockAll(['x', 'z'], { timeout: 20 })).rejects.toMatchObject({ data: { timeout: 20 } });
    await expect(locks.lockAll(['x', 'z'], { signal: AbortSignal.timeout(20) })).rejects.toMatchObject(
      code('CANCELLED'),
    );
    for (const keys of [[], ['k', ''], 'k'])
      await expect(locks.lockAll(keys as string[])).rejects.toMatchObject(INVALID);
    await expect(locks.withLock('k', {} as never)).rejects.toMatchObject(INVALID);
  });

  it('rejects bad settings, and attaching before the start', async () => {
    await using system = await createSystem();
    await expect(lock.attach(system)).rejects.toMatchObject({ code: 'TROUPE_RAFT_MEMBER_UNKNOWN' });
    for (const options of [{ ttl: -1 }, { storage: 'disk' }, { backend: 'redis' }, { name: '' }])
      await expect(lock.start(system, options as lock.StartOptions)).rejects.toMatchObject(INVALID);
  });
});
