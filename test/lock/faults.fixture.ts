/** The promises that every lock backend keeps under faults. The guide's table lists them. */
import { setTimeout as sleep } from 'node:timers/promises';
import { FencingGuard, type HeldLock, type Locks } from 'troupe/lock';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type Backend, code, lossOf, openFor } from './conformance.fixture.ts';

/** The TTL of locks that a test waits to expire. */
export const SHORT_TTL = 3_000;
export const IS_FULL = process.env['TROUPE_LONG'] !== 'short';
const DAY = 86_400_000;

/** Checks that `next` is fenced against `former`, and that `former` can no longer affect it. */
export async function expectSuccession(former: HeldLock, next: HeldLock, observer: Locks): Promise<void> {
  const guard = new FencingGuard();
  guard.check(next);
  expect(() => guard.check(former)).toThrow(expect.objectContaining(code('STALE_TOKEN')));
  await expect(former.unlock()).rejects.toMatchObject(code('LOST'));
  expect((await observer.info(next.key))?.token).toBe(next.token);
}

/** Registers the tests of faults in the client's process. */
export function clientFaults(backend: Backend): void {
  it.runIf(IS_FULL)('renews a lock for longer than its TTL', async () => {
    const [a, b] = await Promise.all([openFor(backend, { ttl: SHORT_TTL }), openFor(backend)]);
    await using held = await a.lock('renewed');
    await expect(b.lock('renewed', { timeout: 2 * SHORT_TTL })).rejects.toMatchObject(code('TIMEOUT'));
    expect(held.isHeld).toBe(true);
  });

  it.runIf(IS_FULL)('pause: a paused holder knows of the loss, is fenced and can lock again', async () => {
    const [a, b] = await Promise.all([openFor(backend, { ttl: 1_000 }), openFor(backend)]);
    const paused = await a.lock('pause');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SHORT_TTL);
    expect([paused.isHeld, paused.signal.aborted]).toEqual([false, true]);
    const next = await b.lock('pause');
    await expectSuccession(paused, next, a);
    expect(await a.tryLock('pause')).toBeNull();
    await next.unlock();
    await using again = await a.lock('pause');
    expect(again.token).toBeGreaterThan(next.token);
  });

  it.runIf(IS_FULL)("pause: a caller's own stall does not make the backend unavailable", async () => {
    // The first handle waits until the backend has started.
    await openFor(backend);
    const locks = await openFor(backend, { requestTimeout: 2_000 });
    const requests = Promise.all([locks.lock('stall'), locks.isLocked('stall-free')]);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_500);
    expect(await requests).toMatchObject([{ isHeld: true }, false]);
  });

  it("clock jump: a jump of the client's wall clock neither ends nor extends a lock", async () => {
    const [a, b] = await Promise.all([openFor(backend), openFor(backend)]);
    onTestFinished(() => void vi.useRealTimers());
    vi.useFakeTimers({ toFake: ['Date'], shouldAdvanceTime: true });
    await using held = await a.lock('clock');
    vi.setSystemTime(Date.now() + DAY);
    expect([await b.tryLock('clock'), held.isHeld]).toEqual([null, true]);
    const brief = await a.lock('clock-back', { ttl: 1_000, autoRenew: false });
    vi.setSystemTime(Date.now() - 2 * DAY);
    await sleep(1_000);
    expect(await lossOf(brief)).toMatchObject(code('LOST'));
    await (await b.lock('clock-back')).unlock();
  });
}
