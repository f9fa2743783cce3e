import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { ticks } from '@troupe/protocol';
import { type LogIndex, plainFromBytes, plainToBytes, type SessionResult } from '@troupe/state-machine';
import { describe, expect, it } from 'vitest';
import { BlockWriter, hasTrailer } from './block.ts';
import { memberMachine } from './member-machine.ts';

const machine = memberMachine<number[], number | string, null, number, number[]>(
  {
    create: () => [],
    apply: (items, item) => items.push(Number(item)),
    query: (items) => items,
    snapshot: plainToBytes,
    restore: (data) => plainFromBytes(data) as number[],
  },
  {},
);
const AT = { index: 1 as LogIndex, time: ticks(0) };
const LATER = 'too-many-unanswered';

describe.each([
  ['bytes', Number],
  ['text', String],
])('the commands of a session, as %s', (_form, commandOf) => {
  function blockOf(sequences: readonly number[], trailer?: number) {
    const writer = new BlockWriter('command', 1 << 20);
    writer.begin(AT.index, 0, trailer);
    for (const sequence of sequences) writer.add(sequence, commandOf(sequence));
    return writer.taken();
  }

  /** Restores a snapshot before each block, because a member that did so must decide like the others. */
  function session() {
    let state = machine.create();
    machine.apply(state, { kind: 'open-session' }, AT);
    return (sequences: readonly number[], trailer?: number) => {
      state = machine.restore(machine.snapshot(state));
      const results = machine.apply(state, blockOf(sequences, trailer), AT) as SessionResult<number>[];
      return results.map((each) => ('result' in each ? each.result : 'reason' in each && each.reason));
    };
  }

  it('are rejected until the earlier ones have been applied', () => {
    const apply = session();
    expect(apply([2, 3], 2)).toEqual([LATER, LATER]);
    expect(apply([0, 1], 0)).toEqual([1, 2]);
    expect(apply([1, 2, 3], 1)).toEqual([2, 3, 4]);
  });

  it('skip the commands that the client has given up on, and reject their late copies', () => {
    const apply = session();
    expect(apply([1, 3], 0)).toEqual([1, 2]);
    expect(apply([6], 4)).toEqual([3]);
    expect(apply([0, 1, 2, 3, 4], 0)).toEqual([LATER, 1, LATER, 2, LATER]);
  });

  it('apply on arrival without a trailer, as in the logs of release 0.8', () => {
    const apply = session();
    expect([apply([2, 3]), apply([0, 1])].flat()).toEqual([1, 2, 3, 4]);
  });

  it('show whether they have a trailer before they are decoded', () => {
    expect([blockOf([4, 5], 0), blockOf([4, 5])].map(hasTrailer)).toEqual([true, false]);
  });
});

it('stores and compares values in a program that defines no group, such as a simulation', () => {
  const output = execFileSync(process.execPath, [join(import.meta.dirname, 'lone-member.fixture.ts')]);
  expect(JSON.parse(output.toString())).toEqual([true, true, true, true, true]);
}, 30_000);
