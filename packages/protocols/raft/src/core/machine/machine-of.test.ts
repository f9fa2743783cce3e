import { ticks } from '@troupe/protocol';
import { keyValue, machineOf, snapshotsAround } from '@troupe/state-machine';
import { describe, expect, it } from 'vitest';
import type { LogIndex } from '../log/entry.ts';

const put = (index: number, key: string) => ({
  index: index as LogIndex,
  time: ticks(0),
  data: { kind: 'put', key, value: index },
});
const get = { kind: 'query', queries: [{ kind: 'get', key: 'a' }] } as const;

describe('a state machine as a member runs it', () => {
  it('applies commands, answers queries and restores from a log snapshot', () => {
    const run = machineOf(keyValue());
    expect(run({ kind: 'apply', commands: [put(1, 'a'), put(3, 'b')] })).toEqual({
      kind: 'applied',
      results: [
        { kind: 'put', revision: 1 },
        { kind: 'put', revision: 2 },
      ],
    });
    const snapshot = run({ kind: 'snapshot', goesOn: false });
    if (snapshot.kind !== 'snapshot' || snapshot.data === null) throw new Error('unreachable');
    run({ kind: 'apply', commands: [put(4, 'a')] });
    expect(run(get)).toMatchObject({ kind: 'answered', answers: [{ entry: { value: 4 } }] });
    expect(run({ kind: 'restore', data: snapshot.data })).toEqual({ kind: 'restored' });
    expect(run(get)).toMatchObject({ kind: 'answered', answers: [{ entry: { value: 1 } }] });
  });

  /** Returns its live state as its log snapshot, without copying it. */
  const counter = {
    create: (): Uint8Array => new Uint8Array(1),
    apply: (state: Uint8Array) => state.fill((state[0] as number) + 1),
    query: (state: Uint8Array) => state[0],
    snapshot: (state: Uint8Array) => state,
    restore: (data: Uint8Array) => data,
  };

  it('excludes from a log snapshot the commands applied while it is taken', () => {
    const muchBeforeIt = snapshotsAround(
      counter,
      'much',
      (state: Uint8Array) => [[new Uint8Array(1 << 20)], state] as const,
      (_, state) => state,
    );
    const run = machineOf({ ...counter, ...muchBeforeIt });
    expect(run({ kind: 'snapshot', goesOn: false })).toEqual({ kind: 'snapshot', data: null });
    run({ kind: 'apply', commands: [put(1, 'a')] });
    const { data } = run({ kind: 'snapshot', goesOn: true }) as { data: Uint8Array };
    run({ kind: 'restore', data });
    expect(run(get)).toEqual({ kind: 'answered', answers: [0] });
  });

  it('rejects a snapshot that is not bytes, and a restore that returns a promise', () => {
    for (const given of ['{}', new Float64Array(1), Promise.resolve(new Uint8Array(1))]) {
      const run = machineOf({ ...counter, snapshot: () => given as never });
      expect(() => run({ kind: 'snapshot', goesOn: false })).toThrow('snapshot to be a Uint8Array');
    }
    const run = machineOf({ ...counter, restore: (data) => Promise.resolve(data) as never });
    expect(() => run({ kind: 'restore', data: new Uint8Array(1) })).toThrow(
      expect.objectContaining({
        code: 'TROUPE_RAFT_MACHINE_INVALID',
        message: expect.stringContaining('restore to return its state synchronously, got: Promise'),
      }),
    );
  });

  it('returns an answer that later commands do not change', () => {
    const create = () => ({
      list: [{ count: 0 }],
      dictionary: Object.assign(Object.create(null) as object, { count: 0 }),
      map: new Map([['set', new Set<number>()]]),
      date: new Date(0),
      bytes: new Uint8Array(1),
      error: new RangeError('none', { cause: [] }),
    });
    const run = machineOf({
      create,
      apply({ list, dictionary, map, date, bytes, error }) {
        for (const each of [...list, dictionary]) each.count++;
        map.get('set')?.add(1);
        date.setTime(1);
        bytes.fill(1);
        (error.cause as number[]).push(1);
      },
      query: (state) => state,
      snapshot: () => new Uint8Array(1),
      restore: create,
    });
    const answered = run(get);
    run({ kind: 'apply', commands: [put(1, 'a')] });
    expect(answered).toStrictEqual({ kind: 'answered', answers: [create()] });
  });

  it('shares no state with other instances of the same machine', () => {
    const machine = keyValue();
    const [one, two] = [machineOf(machine), machineOf(machine)];
    one({ kind: 'apply', commands: [put(1, 'a')] });
    expect(two(get)).toMatchObject({ answers: [{ entry: null }] });
  });
});
