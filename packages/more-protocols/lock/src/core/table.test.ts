import { ticks } from '@troupe/protocol';
import { type LogIndex, plainToBytes } from '@troupe/state-machine';
import { describe, expect, it } from 'vitest';
import { type LockCommand, type LockTable, lockTable } from './table.ts';

const apply = (table: LockTable, time: number, command: LockCommand) =>
  lockTable.apply(table, command, { index: 1 as LogIndex, time: ticks(time) });
const acquire = (id: string, key = 'k'): LockCommand => ({
  kind: 'acquire',
  key,
  id,
  ttl: 100,
  details: id,
  waits: true,
});

describe('the lock table', () => {
  it('answers a repeated request with the same token, and restarts the lease', () => {
    const table = lockTable.create();
    expect([0, 90].map((time) => apply(table, time, acquire('a')))).toMatchObject([{ token: 1 }, { token: 1 }]);
    expect(apply(table, 150, { kind: 'info', key: 'k' })).toMatchObject({ details: 'a', age: 150, remaining: 40 });
  });

  it('lists the locks whose key contains a text, with the exact match first', () => {
    const table = lockTable.create();
    for (const [id, key] of ['a k1', 'b k', 'c k', 'd other', 'e k2'].map((claim) => claim.split(' ')))
      apply(table, 0, acquire(id as string, key));
    expect(lockTable.query(table, { search: 'k', limit: 2 }).map((row) => JSON.parse(row))).toEqual([
      { key: 'k', token: 2, claims: ['b', 'c'], waiting: 1 },
      { key: 'k1', token: 1, claims: ['a'], waiting: 0 },
    ]);
  });

  it('skips a holder and a waiter that have expired', () => {
    const table = lockTable.create();
    for (const id of ['a', 'b', 'c']) apply(table, 0, acquire(id));
    expect(apply(table, 100, acquire('c'))).toEqual({ kind: 'busy', retryAfter: 1 });
    expect(apply(table, 101, acquire('c'))).toMatchObject({ kind: 'granted', token: 2 });
    expect(apply(table, 101, { kind: 'renew', key: 'k', id: 'a', ttl: 100, token: 1 })).toEqual({ kind: 'absent' });
  });

  it('forgets an abandoned key that no command names again', () => {
    const table = lockTable.create();
    apply(table, 0, acquire('a', 'abandoned'));
    apply(table, 60_000, acquire('b'));
    expect([...table.queues.keys()]).toEqual(['k']);
  });

  it('keeps the queue and the counter in a snapshot, and rejects another format', () => {
    const table = lockTable.create();
    for (const id of ['a', 'b']) apply(table, 0, acquire(id));
    const restored = lockTable.restore(lockTable.snapshot(table));
    apply(restored, 1, { kind: 'release', key: 'k', id: 'a' });
    expect(lockTable.query(restored, ['k', 'free'])).toEqual(['b']);
    expect(apply(restored, 2, acquire('b'))).toMatchObject({ token: 2 });
    expect(() => lockTable.restore(plainToBytes(['locks 2', table]))).toThrow(/locks 2/);
  });
});
