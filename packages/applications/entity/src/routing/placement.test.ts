import { describe, expect, it } from 'vitest';
import { Placement } from './catalogue.ts';
import { ALL_SHARDS, type Member, shardOf } from './placement.ts';

const processOf = (shard: number, owner: string | undefined, members: Member[]) =>
  new Placement(members).ownerOf(shard, owner);

it('gives keys the same shards in every version', () => {
  const keys = ['', 'ada', 'user:1', 'é\u{1F600}', '\ud800'];
  expect(keys.map((key) => shardOf('User', key))).toEqual([75, 245, 230, 33, 106]);
});

describe('placement on processes', () => {
  const member = (process: string, version: string, isLeaving = false): Member => ({
    process,
    version,
    isLeaving,
    catalogue: { id: process, startedAt: 0, definitions: [] },
  });
  const owners = (owner: string | undefined, members: Member[]) =>
    [...new Set(ALL_SHARDS.map((shard) => processOf(shard, owner, members)))].sort();

  it('moves shards only to the newest version during a rolling upgrade', () => {
    const members = [member('a', '1.10'), member('b', '1.9', true), member('c', '1.9'), member('d', '1.9')];
    expect(owners('b', members)).toEqual(['a']);
    expect(owners(undefined, members)).toEqual(['a']);
    expect(owners('a', members)).toEqual(['a']);
    expect(owners('c', members)).toEqual(['a', 'c']);
  });

  it('moves only the shards of a process that joins', () => {
    const [a, b, c] = [member('a', '1'), member('b', '1'), member('c', '1')];
    const moved = ALL_SHARDS.filter((shard) => processOf(shard, 'a', [a, b]) !== processOf(shard, 'a', [a, b, c]));
    expect(moved).toEqual(ALL_SHARDS.filter((shard) => processOf(shard, 'a', [a, b, c]) === 'c'));
    expect(Math.abs(moved.length - 256 / 3)).toBeLessThan(20);
  });
});
