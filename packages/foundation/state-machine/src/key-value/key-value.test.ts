import { compareIds, fingerprint, type Ticks } from '@troupe/protocol';
import { repetitions } from '@troupe/test/repetitions';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { LogIndex } from '../state-machine.ts';
import { keyValue } from './key-value.ts';
import type { KeyValueState } from './key-value-state.ts';
import type { KeyValueChange, KeyValueCommand, KeyValueQuery } from './key-value-types.ts';

const machine = keyValue({ changesMax: 20, answerMax: 50 });
const at = (index: number, time = index) => ({ index: index as LogIndex, time: time as Ticks });

function run(commands: readonly KeyValueCommand[], state = machine.create(), from = 1) {
  const results = commands.map((command, i) => machine.apply(state, command, at(from + i)));
  return { state, results, ask: (query: KeyValueQuery) => machine.query(state, query) };
}

const key = fc.constantFrom('a', 'b', 'c', 'aa', '');
const value = fc.oneof(fc.nat({ max: 3 }), fc.record({ x: fc.nat({ max: 1 }) }));
const expected = fc.oneof(
  value.map((each) => ({ value: each as unknown })),
  fc.nat({ max: 12 }).map((revision) => ({ revision })),
);
const lease = fc.option(fc.nat({ max: 20 }), { nil: undefined });
const command: fc.Arbitrary<KeyValueCommand> = fc.oneof(
  fc.record({ kind: fc.constant('put' as const), key, value, lease }),
  fc.record({ kind: fc.constant('delete' as const), key }),
  fc.record({ kind: fc.constant('compare-and-set' as const), key, expected, value, lease }),
  fc.record({ kind: fc.constant('compare-and-delete' as const), key, expected }),
  fc.record({
    kind: fc.constant('grant-lease' as const),
    ticks: fc.integer({ min: 1, max: 12 }).map((t) => t as Ticks),
  }),
  fc.record({ kind: fc.constant('renew-lease' as const), lease: fc.nat({ max: 20 }) }),
  fc.record({ kind: fc.constant('revoke-lease' as const), lease: fc.nat({ max: 20 }) }),
  fc.constant({ kind: 'pass-time' as const }),
);
/** At each step, log time stays the same, advances or jumps. */
const steps = fc.array(fc.tuple(fc.constantFrom(0, 1, 1, 5), command), { maxLength: 60 });

/** A naive implementation of the same machine: a Map that every operation scans. */
class Oracle {
  revision = 0;
  readonly entries = new Map<string, { value: unknown; revision: number; lease: number | null }>();
  readonly leases = new Map<number, { ticks: number; end: number }>();
  granted = 0;
  readonly changes: KeyValueChange[] = [];

  apply(command: KeyValueCommand, time: number): unknown {
    const due = [...this.leases].filter(([, { end }]) => end < time);
    for (const [id] of due.sort(([a, x], [b, y]) => x.end - y.end || a - b)) this.end(id);
    switch (command.kind) {
      case 'put':
        if (command.lease !== undefined && !this.leases.has(command.lease)) return 'refused';
        return this.put(command.key, command.value, command.lease);
      case 'delete':
        return this.remove(command.key);
      case 'compare-and-set':
        if (command.lease !== undefined && !this.leases.has(command.lease)) return 'refused';
        return this.is(command) ? this.put(command.key, command.value, command.lease) : null;
      case 'compare-and-delete':
        return this.is(command) ? this.remove(command.key) : null;
      case 'grant-lease':
        this.leases.set(++this.granted, { ticks: command.ticks, end: time + command.ticks });
        return this.granted;
      case 'renew-lease': {
        const lease = this.leases.get(command.lease);
        if (lease === undefined) return 'refused';
        lease.end = time + lease.ticks;
        return lease.end;
      }
      case 'revoke-lease':
        this.end(command.lease);
        return undefined;
      case 'pass-time':
        return undefined;
    }
  }

  private is({ key, expected }: Extract<KeyValueCommand, { kind: `compare-and-${string}` }>): boolean {
    const found = this.entries.get(key);
    if ('revision' in expected) return (found?.revision ?? 0) === expected.revision;
    return found !== undefined && fingerprint(found.value) === fingerprint(expected.value);
  }

  private put(key: string, value: unknown, lease: number | undefined): number {
    this.entries.set(key, { value, revision: ++this.revision, lease: lease ?? null });
    this.changes.push({ kind: 'put', key, value, revision: this.revision });
    return this.revision;
  }

  private remove(key: string): number | null {
    if (!this.entries.delete(key)) return null;
    this.changes.push({ kind: 'delete', key, revision: ++this.revision });
    return this.revision;
  }

  private end(id: number): void {
    const keys = [...this.entries].filter(([, { lease }]) => lease === id && this.leases.has(id)).map(([key]) => key);
    this.leases.delete(id);
    for (const key of keys.sort(compareIds)) this.remove(key);
  }

  range(from: string, to: string | undefined) {
    return [...this.entries]
      .filter(([key]) => key >= from && (to === undefined || key < to))
      .sort(([a], [b]) => compareIds(a, b))
      .map(([key, entry]) => ({ key, ...entry }));
  }
}

/** Reduces a result to the part that the oracle computes. */
function essence(result: ReturnType<typeof machine.apply>): unknown {
  if (result.kind === 'refused') return 'refused';
  if ('revision' in result) return result.revision;
  return 'lease' in result ? result.lease : 'expiresAt' in result ? result.expiresAt : undefined;
}

describe('the key-value machine', () => {
  it('behaves like a Map, with leases, ranges and changes, before and after a restore', async () => {
    await fc.assert(
      fc.property(steps, fc.nat(), key, fc.option(key, { nil: undefined }), (all, restoredAt, from, to) => {
        const oracle = new Oracle();
        let state: KeyValueState = machine.create();
        let time = 0;
        all.forEach(([passed, each], i) => {
          time += passed;
          const result = machine.apply(state, each, at(i + 1, time));
          expect(essence(result)).toEqual(oracle.apply(each, time));
          if (i !== restoredAt % all.length) return;
          const snapshot = machine.snapshot(state);
          state = machine.restore(snapshot);
          expect(machine.snapshot(state)).toEqual(snapshot);
        });
        expect(machine.query(state, { kind: 'range', from, to })).toEqual({
          kind: 'range',
          entries: oracle.range(from, to),
          next: null,
          revision: oracle.revision,
        });
        const forgotten = Math.max(0, oracle.revision - 20);
        expect(machine.query(state, { kind: 'changes', after: forgotten, from, to })).toEqual({
          kind: 'changes',
          changes: oracle.changes.filter(
            (change) => change.revision > forgotten && change.key >= from && (to === undefined || change.key < to),
          ),
          after: oracle.revision,
        });
      }),
      { numRuns: repetitions(500) },
    );
  });

  it('serializes faster than keys are overwritten, and keeps only the replaced entries that it has yet to read', () => {
    const count = 4_000;
    const put = (number: number, letter: string) =>
      ({ kind: 'put', key: String(number % count).padStart(4, '0'), value: letter.repeat(2_000) }) as const;
    const store = keyValue();
    const state = store.create();
    for (let number = 0; number < count; number++) store.apply(state, put(number, 'a'), at(number + 1));
    const expected = store.snapshot(state);
    const work = store.snapshotInTurns?.(state);
    let [changes, keptMax] = [0, 0];
    let step = work?.next();
    for (; step?.done === false; step = work?.next()) {
      for (let left = 20; left > 0; left--) store.apply(state, put(++changes * 1_237, 'b'), at(count + changes));
      keptMax = Math.max(keptMax, state.copies[0]?.gone.size ?? 0);
    }
    expect(Buffer.concat(step?.value ?? []).equals(expected)).toBe(true);
    expect(changes).toBeLessThan(count / 2);
    expect(keptMax).toBeGreaterThan(0);
    expect(keptMax).toBeLessThan(count / 40);
  });

  it('takes a consistent snapshot incrementally while commands are applied, and restores it incrementally', async () => {
    // A few of these values fill one snapshot part.
    const large = fc.nat({ max: 9 }).map((digit) => String(digit).repeat(20_000));
    const change = fc.oneof(
      fc.record({ kind: fc.constant('put' as const), key: fc.nat({ max: 20 }).map(String), value: large }),
      fc.record({ kind: fc.constant('delete' as const), key: fc.nat({ max: 20 }).map(String) }),
      command,
    );
    let pauses = 0;
    await fc.assert(
      fc.property(
        fc.array(change, { minLength: 20, maxLength: 40 }),
        fc.array(change, { maxLength: 40 }),
        (before, after) => {
          const { state } = run(before);
          const expected = machine.snapshot(state);
          const work = machine.snapshotInTurns?.(state);
          let index = before.length;
          let step = work?.next();
          for (; step?.done === false; step = work?.next()) {
            pauses++;
            for (const each of after.splice(0, 5)) machine.apply(state, each, at(++index));
          }
          expect(Buffer.concat(step?.value ?? []).equals(expected)).toBe(true);
          expect(state.copies).toEqual([]);
          const restoring = machine.restoreInTurns?.(expected);
          let restored = restoring?.next();
          while (restored?.done === false) restored = restoring?.next();
          expect(Buffer.from(machine.snapshot(restored?.value as KeyValueState)).equals(expected)).toBe(true);
        },
      ),
    );
    expect(pauses).toBeGreaterThan(100);
  });

  it('gives equal bytes for equal states, however they were reached', () => {
    const limits = keyValue({ changesMax: 1 });
    const [one, two] = [limits.create(), limits.create()];
    const put = (key: string, value: unknown): KeyValueCommand => ({ kind: 'put', key, value });
    for (const each of [put('a', { x: 1, y: 2 }), put('b', 1), put('a', { x: 1, y: 2 })])
      limits.apply(one, each, at(1));
    for (const each of [put('b', 9), put('b', 1), put('a', { x: 1, y: 2 })]) limits.apply(two, each, at(2));
    expect(limits.snapshot(two)).toEqual(limits.snapshot(one));
  });

  it('answers long ranges and many changes in pages', () => {
    const puts = Array.from({ length: 8 }, (_, i): KeyValueCommand => ({ kind: 'put', key: `k${i}`, value: i }));
    const { ask } = run(puts);
    const first = ask({ kind: 'range', from: 'k1', limit: 3 });
    expect(first).toMatchObject({ entries: [{ key: 'k1' }, { key: 'k2' }, { key: 'k3' }], next: 'k4', revision: 8 });
    const changes = ask({ kind: 'changes', after: 2, limit: 2 });
    expect(changes).toMatchObject({ changes: [{ revision: 3 }, { revision: 4 }], after: 4 });
    expect(ask({ kind: 'changes', after: 8 })).toEqual({ kind: 'changes', changes: [], after: 8 });
  });

  it('answers a range of large values in pages of at least one entry', () => {
    const small = keyValue({ answerBytesMax: 500 });
    const state = small.create();
    for (const [i, length] of [100, 100, 900, 100].entries())
      small.apply(state, { kind: 'put', key: `${i}`, value: 'x'.repeat(length) }, at(i + 1));
    const ask = (from: string) => small.query(state, { kind: 'range', from });
    expect(ask('')).toMatchObject({ entries: [{ key: '0' }, { key: '1' }], next: '2' });
    expect(ask('2')).toMatchObject({ entries: [{ key: '2' }], next: '3' });
    expect(ask('3')).toMatchObject({ entries: [{ key: '3' }], next: null });
  });

  it('compares the same before and after a restore, also if a Buffer was stored', () => {
    const { state } = run([{ kind: 'put', key: 'k', value: Buffer.from('ab') }]);
    const restored = machine.restore(machine.snapshot(state));
    const compare: KeyValueCommand = {
      kind: 'compare-and-set',
      key: 'k',
      expected: { value: Buffer.from('ab') },
      value: 1,
    };
    for (const each of [state, restored]) expect(machine.apply(each, compare, at(2))).toMatchObject({ revision: 2 });
  });

  it('does not walk a large value to compare it with a small one', () => {
    let looks = 0;
    const large = new Proxy(
      { text: 'x'.repeat(1_000) },
      {
        ownKeys(its) {
          looks++;
          return Object.keys(its);
        },
      },
    );
    const { state } = run([{ kind: 'put', key: 'k', value: large }]);
    looks = 0;
    for (const value of [null, { text: '' }])
      expect(machine.apply(state, { kind: 'compare-and-delete', key: 'k', expected: { value } }, at(2))).toHaveProperty(
        'revision',
        null,
      );
    expect(looks).toBe(0);
  });

  it('treats values with equal fingerprints as equal, before and after a restore', () => {
    const leaves: unknown[] = [
      undefined,
      null,
      false,
      0,
      -0,
      1,
      Number.NaN,
      1n,
      2n,
      '',
      '1',
      'a',
      new Array(1),
      [undefined],
    ];
    for (const n of [0, -0, 1, Number.NaN])
      leaves.push(Float64Array.of(n), Int8Array.of(n), Uint8Array.of(n), Buffer.of(n), Uint8Array.of(n).buffer);
    const around: ((one: unknown, other: unknown) => unknown)[] = [
      (one) => one,
      (one, other) => [one, other],
      (one, other) => ({ a: one, b: other }),
      (one, other) => Object.assign(Object.create(null), { b: other, a: one }),
      (one, other) => ({ a: one, c: other }),
      (one, other) => new Set([one, other]),
      (one, other) => new Set([other, one]),
      (one, other) => new Map([[one, other]]),
    ];
    const values = around.flatMap((make) => leaves.map((leaf) => make(leaf, undefined)));
    for (const stored of values) {
      const { state } = run([{ kind: 'put', key: 'k', value: stored }]);
      const alike = values.filter((value) => value === stored || fingerprint(value) === fingerprint(stored));
      for (const each of [state, machine.restore(machine.snapshot(state))]) {
        const isSet = (value: unknown) => {
          const before = each.revision;
          machine.apply(each, { kind: 'compare-and-set', key: 'k', expected: { value }, value: stored }, at(2));
          return each.revision > before;
        };
        expect(values.filter((value) => isSet(structuredClone(value)))).toEqual(alike);
      }
    }
  });

  it('reports dropped changes instead of omitting them', () => {
    const puts = Array.from({ length: 30 }, (_, i): KeyValueCommand => ({ kind: 'put', key: 'k', value: i }));
    const { ask } = run(puts);
    expect(ask({ kind: 'changes', after: 9 })).toEqual({ kind: 'compacted', oldest: 10 });
    expect(ask({ kind: 'changes', after: 10 })).toMatchObject({ changes: { length: 20 } });
  });

  it('keeps no more changes than its byte limit allows', () => {
    const small = keyValue({ changesBytesMax: 500 });
    const state = small.create();
    for (let i = 1; i <= 10; i++) small.apply(state, { kind: 'put', key: 'k', value: 'x'.repeat(100) }, at(i));
    expect(small.query(state, { kind: 'changes', after: 8 })).toMatchObject({ changes: { length: 2 } });
    expect(small.query(state, { kind: 'changes', after: 0 })).toMatchObject({ kind: 'compacted' });
  });

  it('expires a lease and its keys at the first command past its end', () => {
    const state = machine.create();
    machine.apply(state, { kind: 'grant-lease', ticks: 10 as Ticks }, at(1, 100));
    machine.apply(state, { kind: 'put', key: 'held', value: 1, lease: 1 }, at(2, 100));
    machine.apply(state, { kind: 'pass-time' }, at(3, 110));
    expect(machine.query(state, { kind: 'lease', lease: 1 })).toMatchObject({
      lease: { expiresAt: 110, keys: ['held'] },
    });
    machine.apply(state, { kind: 'pass-time' }, at(4, 111));
    expect(machine.query(state, { kind: 'get', key: 'held' })).toMatchObject({ entry: null });
    expect(machine.apply(state, { kind: 'renew-lease', lease: 1 }, at(5, 111))).toMatchObject({
      reason: 'unknown-lease',
    });
  });

  it('rejects malformed commands and those beyond a limit, and changes nothing', () => {
    const small = keyValue({ keyLengthMax: 3, valueBytesMax: 50, storeBytesMax: 180, leasesMax: 1 });
    const state = small.create();
    small.apply(state, { kind: 'put', key: 'a', value: 'x' }, at(1));
    small.apply(state, { kind: 'grant-lease', ticks: 99 as Ticks }, at(2));
    const before = small.snapshot(state);
    const refused: [unknown, string][] = [
      [{ kind: 'put', key: 'long', value: 1 }, 'key-too-long'],
      [{ kind: 'put', key: 'b', value: 'x'.repeat(50) }, 'value-too-large'],
      [{ kind: 'put', key: 'b', value: 'x'.repeat(40) }, 'store-full'],
      [{ kind: 'put', key: 'a', value: 2, lease: 7 }, 'unknown-lease'],
      [{ kind: 'put', key: 'a', value: () => 0 }, 'malformed-command'],
      [{ kind: 'put', key: 7, value: 0 }, 'malformed-command'],
      [{ kind: 'delete' }, 'malformed-command'],
      [{ kind: 'grant-lease', ticks: 5 }, 'too-many-leases'],
      [{ kind: 'grant-lease', ticks: -1 }, 'malformed-command'],
      [{ kind: 'compare-and-set', key: 'a', value: 1 }, 'malformed-command'],
      [{ kind: 'compare-and-delete', key: 'a', expected: { revision: 'x' } }, 'malformed-command'],
      [{ kind: 'stranger' }, 'malformed-command'],
      [null, 'malformed-command'],
    ];
    for (const [each, reason] of refused)
      expect(small.apply(state, each as KeyValueCommand, at(3))).toMatchObject({ kind: 'refused', reason });
    expect(small.snapshot(state)).toEqual(before);
    for (const [query, detail] of [
      [null, 'a query of the key-value machine, got null'],
      [{}, 'a query of the key-value machine'],
      [{ kind: 'get', key: 7 }, 'a key that is a string, got 7'],
      [{ kind: 'range', from: 1 }, 'a range between strings, got 1'],
      [{ kind: 'changes' }, 'a revision to continue after, got undefined'],
      [{ kind: 'range', from: '', limit: 0 }, 'a limit that is a positive integer, got 0'],
    ])
      expect(small.query(state, query as never)).toMatchObject({
        reason: 'malformed-query',
        detail: expect.stringContaining(detail as string),
      });
  });

  it('rejects a value that is small to send but endless to walk', () => {
    let value: unknown = 1;
    for (let level = 0; level < 100; level++) value = { left: value, right: [value] };
    const state = machine.create();
    machine.apply(state, { kind: 'put', key: 'a', value: 1 }, at(1));
    for (const command of [
      { kind: 'put', key: 'a', value },
      { kind: 'compare-and-delete', key: 'a', expected: { value } },
    ] as const)
      expect(machine.apply(state, command, at(2))).toMatchObject({ reason: 'value-too-large' });
  });

  it('rejects an unknown limit by name', () => {
    expect(() => keyValue({ valueByteMax: 5 } as never)).toThrow(/among .*valueBytesMax.*got .*valueByteMax/);
  });

  it('rejects the snapshot of another machine, and invalid limits', () => {
    expect(() => machine.restore(new Uint8Array([7, 1, 65]))).toThrow(/log snapshot/);
    expect(() => machine.restore(new Uint8Array())).toThrow(/log snapshot/);
    expect(() => keyValue({ leasesMax: 0 })).toThrow('leasesMax');
  });
});
