/** The behaviour that every lock backend has while nothing fails. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { LocksOptions } from '@troupe/lock/service';
import { FencingGuard, type HeldLock, type HeldLocks, type Locks } from 'troupe/lock';
import { expect, it, onTestFinished } from 'vitest';
import { until } from '../until.ts';

/** A running backend. */
export interface Backend {
  /** Whether waiting claims are granted in order of arrival, and are notified of their turn. */
  readonly isFair: boolean;
  open(options: LocksOptions): Promise<Locks>;
}

/** No test lasts this long. A waiter that had to poll, or wait for an expiry, would exceed the test's timeout. */
export const LONG_TTL = 3_600_000;

export const code = (name: string) => ({ code: `TROUPE_LOCK_${name}` });

/** Opens a handle that closes when the test ends. */
export async function openFor(backend: Pick<Backend, 'open'>, options: LocksOptions = {}): Promise<Locks> {
  const locks = await backend.open({ ttl: LONG_TTL, requestTimeout: 60_000, ...options });
  onTestFinished(() => locks.close());
  return locks;
}

/** Resolves with the reason once the lock is lost. */
export async function lossOf(held: HeldLock): Promise<unknown> {
  await until(() => held.signal.aborted, 'the lock to be lost');
  return held.signal.reason;
}

/** Registers the tests. Each uses its own keys. */
export function conformance(backend: Backend): void {
  const pair = () => Promise.all([openFor(backend, { owner: 'a' }), openFor(backend, { owner: 'b' })]);

  it('reports its status, and lets an aborted signal change nothing', async () => {
    const locks = await openFor(backend);
    const held = await locks.lock('signals');
    const hasAnswered = (status: unknown): boolean => !(status instanceof Error);
    await until(async () => {
      const statuses = [...(await locks.status()).values()];
      return statuses.length > 0 && statuses.every(hasAnswered);
    }, 'all servers to answer');
    const options = { signal: AbortSignal.abort() };
    const calls = [
      () => held.unlock(options),
      () => locks.renew(held, options),
      () => locks.info('signals', options),
      () => locks.status(options),
    ];
    for (const call of calls) await expect(call()).rejects.toMatchObject({ kind: 'cancelled' });
    expect(await locks.isLocked('signals', { timeout: 60_000 })).toBe(true);
    await locks.close();
    await expect(locks.status()).rejects.toMatchObject({ ...code('CLOSED'), kind: 'closed' });
  });

  it('grants a lock to one owner at a time, with growing tokens', async () => {
    const [a, b] = await pair();
    const first = await a.lock('basic');
    expect([first.isHeld, await b.isLocked('basic'), await b.tryLock('basic')]).toEqual([true, true, null]);
    await first.unlock();
    expect([first.isHeld, first.signal.aborted]).toEqual([false, false]);
    {
      await using second = await b.lock('basic');
      expect(second.token).toBeGreaterThan(first.token);
    }
    expect([await a.isLocked('basic'), await a.info('basic')]).toEqual([false, null]);
  });

  it('describes the holder', async () => {
    const [a, b] = await pair();
    const metadata = { job: 'größe "7"\n', attempt: 2, isRetry: true, parent: null };
    const before = Date.now();
    await using held = await a.lock('info', { ttl: 600_000, metadata });
    const info = await b.info('info');
    expect(info).toMatchObject({ key: 'info', token: held.token, owner: 'a', ttl: 600_000, metadata });
    const slack = Date.now() - before + 1_000;
    expect(Math.abs((info?.acquiredAt ?? 0) - before)).toBeLessThan(slack);
    expect(Math.abs((info?.expiresAt ?? 0) - before - 600_000)).toBeLessThan(slack);
  });

  it('serializes contending owners', async () => {
    const handles = await pair();
    const guard = new FencingGuard();
    let count = 0;
    const work = async (locks: Locks): Promise<void> => {
      for (let round = 0; round < 5; round++) {
        await using held = await locks.lock('counter');
        const read = count;
        await sleep(1);
        guard.check(held);
        count = read + 1;
      }
    };
    await Promise.all([...handles, ...handles].map(work));
    expect(count).toBe(20);
  });

  it.runIf(backend.isFair)('grants in order of arrival, and skips a caller that has left the queue', async () => {
    const [a, b] = await pair();
    const held = await a.lock('fair');
    const order: number[] = [];
    const leave = new AbortController();
    const waits: Promise<unknown>[] = [];
    for (let number = 0; number < 4; number++) {
      const request = b.lock('fair', number === 1 ? { signal: leave.signal } : {});
      const use = (granted: HeldLock): Promise<void> => {
        order.push(number);
        return granted.unlock();
      };
      waits.push(request.then(use, () => {}));
      // Requests of one handle are not ordered on every backend, but this one takes more round trips than joining.
      for (let trip = 0; trip < 3; trip++) expect(await b.tryLock('fair')).toBeNull();
    }
    leave.abort();
    await held.unlock();
    await Promise.all(waits);
    expect(order).toEqual([0, 2, 3]);
  });

  it('ends a wait on its timeout or signal, and leaves no claim behind', async () => {
    const [a, b] = await pair();
    const held = await a.lock('wait');
    await expect(b.lock('wait', { timeout: 30 })).rejects.toMatchObject(code('TIMEOUT'));
    await expect(b.lock('wait', { timeout: 0 })).rejects.toMatchObject(code('TIMEOUT'));
    await expect(b.lock('wait', { signal: AbortSignal.timeout(30) })).rejects.toMatchObject(code('CANCELLED'));
    await expect(b.tryLock('free', { signal: AbortSignal.abort() })).rejects.toMatchObject(code('CANCELLED'));
    await held.unlock();
    const cancel = new AbortController();
    const inFlight = b.lock('wait', { signal: cancel.signal });
    cancel.abort();
    await expect(inFlight).rejects.toMatchObject(code('CANCELLED'));
    await (await a.lock('wait')).unlock();
  });

  it("rejects the release or renewal of another owner's lock", async () => {
    const [a, b] = await pair();
    const held = await a.lock('owned');
    await expect(b.unlock(held.fence)).rejects.toMatchObject(code('NOT_OWNER'));
    await expect(b.renew(held.fence)).rejects.toMatchObject(code('NOT_OWNER'));
    await a.renew(held.fence);
    expect(await b.isLocked('owned')).toBe(true);
    await a.unlock(held.fence);
    await using next = await a.lock('owned');
    await expect(a.unlock(held.fence)).rejects.toMatchObject(code('NOT_OWNER'));
    await expect(held.renew()).rejects.toMatchObject(code('NOT_OWNER'));
    expect((await b.info('owned'))?.token).toBe(next.token);
  });

  it('is not re-entrant, even for the same handle and owner name', async () => {
    const [a, twin] = await Promise.all([openFor(backend, { owner: 'a' }), openFor(backend, { owner: 'a' })]);
    await using _held = await a.lock('re-entrant');
    expect([await a.tryLock('re-entrant'), await twin.tryLock('re-entrant')]).toEqual([null, null]);
  });

  it('signals an expiry, and a late release leaves the next holder alone', async () => {
    const [a, b] = await pair();
    const stale = await a.lock('expiry', { ttl: 1_000, autoRenew: false });
    const { signal } = stale;
    await using next = await b.lock('expiry');
    expect(stale.isHeld).toBe(false);
    expect(signal.reason).toMatchObject(code('LOST'));
    await expect(stale.unlock()).rejects.toMatchObject(code('LOST'));
    await expect(stale.renew()).rejects.toMatchObject(code('LOST'));
    expect((await a.info('expiry'))?.token).toBe(next.token);
  });

  it('locks several keys in any order without deadlock, and releases them if it fails', async () => {
    const [a, b] = await pair();
    const tokensOf = ({ fences }: HeldLocks): number[] => fences.map(({ token }) => token);
    const both = [a.withLock(['one', 'two'], tokensOf), b.withLock(['two', 'one', 'two'], tokensOf)];
    expect(new Set((await Promise.all(both)).flat()).size).toBe(4);
    await using _two = await a.lock('two');
    await expect(b.lockAll(['two', 'one'], { timeout: 0 })).rejects.toMatchObject(code('TIMEOUT'));
    await a.withLock('one', () => {});
  });

  it('treats every character of a key as text', async () => {
    const [a, b] = await pair();
    const keys = ['k', 'k/', 'k/a', '/k', '.', '..', '../k', 'k%002f', 'k*', '{k}', 'k\r\nPING', 'k\0', "'", 'token'];
    keys.push('größe', '🔒', '\ud83d', '\ud83e', '__proto__', '界'.repeat(512));
    const held = await Promise.all(keys.map((key) => a.tryLock(key)));
    expect(held.map((lock) => lock?.key)).toEqual(keys);
    expect(await Promise.all(keys.map((key) => b.tryLock(key)))).toEqual(keys.map(() => null));
  });

  it('releases its locks and rejects its waiters when it closes', async () => {
    const [a, b] = await pair();
    const held = await a.lock('close');
    const waiting = expect(a.lock('close')).rejects.toMatchObject(code('CLOSED'));
    await a.close();
    await waiting;
    expect(held.signal.reason).toMatchObject(code('CLOSED'));
    await expect(a.tryLock('close')).rejects.toMatchObject(code('CLOSED'));
    await expect(a.info('close')).rejects.toMatchObject(code('CLOSED'));
    await (await b.lock('close')).unlock();
  });

  it('raises the tokens of all handles above minToken', async () => {
    const minToken = 2 ** 51;
    const [raised, other] = await Promise.all([openFor(backend, { minToken }), openFor(backend)]);
    const held = await raised.lock('minimum');
    expect(held.token).toBeGreaterThan(minToken);
    expect((await other.info('minimum'))?.token).toBe(held.token);
    await held.unlock();
    expect((await other.lock('minimum')).token).toBeGreaterThan(held.token);
  });
}
