import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { LockScheduler } from './backend.ts';
import { lockError } from './errors.ts';
import { Lease, type LeaseHost } from './lease.ts';
import { quorumBackend } from './quorum.ts';
import { type LockServer, serverBackend } from './server.ts';
import { lockTable } from './table.ts';
import { TokenFloor } from './tokens.ts';

const TTL = 900;
const DENIED = lockError('TROUPE_LOCK_ACCESS_DENIED', 'The password is wrong.');

class Server implements LockServer {
  table = lockTable.create();
  delay = 1;
  error: Error | undefined;

  execute: LockServer['execute'] = (command, done) => {
    const at = { index: 1, time: Date.now() } as Parameters<typeof lockTable.apply>[2];
    const { error } = this;
    setTimeout(done, this.delay, error ? { kind: 'failed', error } : lockTable.apply(this.table, command, at));
  };
}

function setUp(count: number) {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const scheduler: LockScheduler = {
    now: () => Date.now(),
    choose: (_label, n) => n - 1,
    after(delay, fire) {
      const timer = setTimeout(fire, delay);
      return () => clearTimeout(timer);
    },
  };
  const servers = Array.from({ length: count }, () => new Server());
  const warn = vi.fn();
  const tokens = new TokenFloor(0, Date.now, warn);
  const backend =
    count === 1
      ? serverBackend(servers[0] as Server, tokens)
      : quorumBackend({ servers, scheduler, serverTimeout: 50, tokens });
  const host: LeaseHost = { scheduler, backend, requestTimeout: 5_000, warn };
  let claims = 0;
  const lock = () => {
    const listener = { granted: vi.fn(), denied: vi.fn(), lost: vi.fn(), finished: vi.fn() };
    const lease = new Lease(host, { key: 'k', id: `c${++claims}`, ttl: TTL, details: '', waits: true }, true, listener);
    lease.start(Number.POSITIVE_INFINITY);
    vi.advanceTimersByTime(10);
    return { lease, ...listener };
  };
  const info = (needsToken = true) => {
    const done = vi.fn();
    backend.info('k', done, needsToken);
    vi.advanceTimersByTime(100);
    return done.mock.calls[0]?.[0];
  };
  return { servers, lock, info, warn };
}

describe.each([1, 3])('a lease on %i servers', (count) => {
  it('reports a permanent error immediately, and does not repeat the request', () => {
    const { servers, lock } = setUp(count);
    for (const server of servers) server.error = DENIED;
    const { denied, finished } = lock();
    expect(denied).toHaveBeenCalledWith(expect.objectContaining({ code: DENIED.code }));
    expect(finished).toHaveBeenCalled();
    expect(vi.getTimerCount()).toBe(0);
  });

  it('outlives one rejected renewal, and names the rejection if it expires', () => {
    const { servers, lock, warn } = setUp(count);
    const { lease, lost } = lock();
    for (const error of [DENIED, undefined]) {
      for (const server of servers) server.error = error;
      vi.advanceTimersByTime(error ? TTL / 2 : 2 * TTL);
    }
    expect([lease.check(), warn.mock.calls.length]).toEqual([true, 1]);
    for (const server of servers) server.error = DENIED;
    vi.advanceTimersByTime(TTL);
    expect(lost.mock.calls[0]?.[0].cause).toMatchObject({ code: DENIED.code });
  });

  it('gets a higher token after each loss of data', () => {
    const { servers, lock, warn } = setUp(count);
    let last = 0;
    for (let round = 0; round < 3; round++) {
      const { lease } = lock();
      expect(lease.token).toBeGreaterThan(last);
      last = lease.token;
      for (const server of servers) server.table = lockTable.create();
    }
    expect(warn).toHaveBeenCalledTimes(2);
  });
});

it('keeps a quorum lock through a rolling restart, and leaves nothing behind', () => {
  const { servers, lock } = setUp(3);
  const { lease } = lock();
  for (const server of servers) {
    server.error = new Error('down');
    vi.advanceTimersByTime(2 * TTL);
    server.error = undefined;
    vi.advanceTimersByTime(TTL / 2);
  }
  expect(servers.map(({ table }) => table.queues.get('k')?.[0]?.token)).toEqual(servers.map(() => lease.token));
  expect(lease.check()).toBe(true);
  lease.release(() => {});
  expect(servers.map(({ table }) => table.queues.size)).toEqual([0, 0, 0]);
});

describe.each([0, 20])('info, if the server outside the granting majority has the counter %i', (counter) => {
  function setUpCounters(delay: number) {
    const { servers, lock, info } = setUp(3);
    const [first, second, outside] = servers as [Server, Server, Server];
    for (const server of servers) server.table.lastToken = server === outside ? counter : 10;
    outside.delay = delay;
    const { token } = lock().lease;
    outside.delay = 1;
    return { first, second, token, info };
  }

  it("reports the holder's token if that server answers it before a granting one", () => {
    const { first, second, token, info } = setUpCounters(TTL);
    [first.delay, second.delay] = [2, 3];
    expect(info()).toMatchObject({ kind: 'holder', token });
  });

  it("reports the holder's token while a granting server is down", () => {
    const { second, token, info } = setUpCounters(2);
    second.error = new Error('down');
    expect(info()).toMatchObject({ kind: 'holder', token });
  });

  it('reports no token until the first renewal if that server also has its own, but still finds the lock held', () => {
    const { second, token, info } = setUpCounters(TTL);
    second.error = new Error('down');
    expect([info().kind, info(false).kind]).toEqual(['failed', 'holder']);
    vi.advanceTimersByTime(TTL / 2);
    expect(info()).toMatchObject({ kind: 'holder', token });
  });
});
