import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  HashRing,
  hashKey,
  jumpHash,
  moves,
  POSITION_MAX,
  Rendezvous,
  type RingMember,
  rendezvousScorer,
} from './index.ts';

const names = (count: number, prefix = 'node'): string[] => Array.from({ length: count }, (_, i) => `${prefix}-${i}`);
const KEYS = names(20_000, 'key');
const shareOf = (id: string, get: (key: string) => string): number =>
  KEYS.filter((key) => get(key) === id).length / KEYS.length;

const someMembers = fc.uniqueArray(
  fc.record({ id: fc.string({ minLength: 1 }), zone: fc.constantFrom(undefined, 'x', 'y', 'z') }),
  { selector: ({ id }) => id, minLength: 1, maxLength: 8 },
);

/** Sorts all members by their clockwise distance from the key, then by their rank within their zone. */
function naiveOrder(members: readonly RingMember[], points: number, key: string): string[] {
  const distance = ({ id }: RingMember): number =>
    Math.min(...Array.from({ length: points }, (_, index) => (hashKey(`${index}#${id}`) - hashKey(key)) >>> 0));
  const clockwise = members.toSorted((a, b) => distance(a) - distance(b));
  const rank = (member: RingMember): number =>
    clockwise.slice(0, clockwise.indexOf(member)).filter(({ zone }) => zone && zone === member.zone).length;
  return clockwise.toSorted((a, b) => rank(a) - rank(b)).map(({ id }) => id);
}

describe('HashRing', () => {
  it('returns the same distinct, zone-aware replicas as a naive search', async () => {
    await fc.assert(
      fc.property(someMembers, fc.string(), fc.integer({ min: 1, max: 9 }), (members, key, count) => {
        const ring = new HashRing(members, { points: 5 });
        const expected = naiveOrder(members, 5, key).slice(0, count);
        expect(ring.get(key)).toBe(expected[0]);
        expect(ring.preferenceList(key, count)).toEqual(expected);
        expect(ring.preferenceListAt(ring.position(key), count)).toEqual(expected);
      }),
    );
  });

  it('keeps the positions and owners that stored data depends on', () => {
    const ring = new HashRing(names(5));
    expect(['', '__proto__', 'ключ'].map((key) => [ring.position(key), ring.get(key)])).toMatchInlineSnapshot(`
      [
        [
          2872998923,
          "node-1",
        ],
        [
          3182021803,
          "node-2",
        ],
        [
          3185335672,
          "node-2",
        ],
      ]
    `);
  });

  it('covers every position with exactly one range', () => {
    const ring = new HashRing(names(20));
    const ranges = ring.ranges(3);
    expect(ranges.map(({ start }) => start)).toEqual([0, ...ranges.slice(0, -1).map(({ end }) => end + 1)]);
    expect(ranges.at(-1)).toMatchObject({ end: POSITION_MAX, members: ranges[0]?.members });
    expect(ranges.map(({ start }) => ring.rangeIndex(start))).toEqual([...ranges.keys()]);
    expect(ranges.map(({ end }) => ring.rangeIndex(end))).toEqual([...ranges.keys()]);
  });

  it('gives a colliding token to the lower id and keeps the other member next in line', () => {
    const idByToken = new Map<number, string>();
    let id = '';
    for (let i = 0; !idByToken.has(hashKey(`0#${id}`)); id = (++i * 7919).toString(36))
      idByToken.set(hashKey(`0#${id}`), id);
    const token = hashKey(`0#${id}`);
    const [low, high] = [id, idByToken.get(token) as string].sort() as [string, string];
    for (const members of [
      [low, 'other', high],
      [high, low, 'other'],
    ]) {
      const ring = new HashRing(members, { points: 1 });
      expect(ring.preferenceListAt(token, 3)).toEqual([low, high, 'other']);
      expect(ring.without(low).preferenceListAt(token, 1)).toEqual([high]);
      expect(ring.ranges().every(({ start, end }) => start <= end)).toBe(true);
    }
  });

  it('assigns keys in proportion to weight', () => {
    const ring = new HashRing(['a', 'b', { id: 'c', weight: 2 }], { points: 1000 });
    expect(shareOf('c', (key) => ring.get(key))).toBeCloseTo(0.5, 1);
    expect(shareOf('a', (key) => ring.get(key))).toBeCloseTo(0.25, 1);
  });

  it('lists all members of a large ring when asked for more', () => {
    expect(new HashRing(names(40)).preferenceList('k', 100).toSorted()).toEqual(names(40).sort());
  });
});

describe('moves', () => {
  it('covers exactly the keys whose replicas change', async () => {
    await fc.assert(
      fc.property(someMembers, fc.integer({ min: 1, max: 3 }), (members, count) => {
        const before = new HashRing(members.slice(1), { points: 4 });
        const after = new HashRing(members.slice(0, 5), { points: 4 });
        const found = moves(before, after, count);
        for (const key of KEYS.slice(0, 20)) {
          const [from, to] = [before, after].map((ring) => new Set(ring.preferenceList(key, count)));
          const move = found.find(({ start, end }) => start <= hashKey(key) && hashKey(key) <= end);
          expect(new Set(move?.added)).toEqual(to?.difference(from as Set<string>));
          expect(new Set(move?.removed)).toEqual(from?.difference(to as Set<string>));
        }
      }),
      { numRuns: 40 },
    );
  });

  it.each([1, 3])('moves at most 1.1 times the ideal share on average, with %i replicas', (replicas) => {
    const ratios = names(30, 'ring').map((prefix, index) => {
      const small = new HashRing(names(3 + (index % 8), prefix));
      const large = small.with(`${prefix}-new`);
      const [grown, shrunk] = [moves(small, large, replicas), moves(large, small, replicas)];
      expect(new Set(grown.flatMap(({ added }) => added))).toEqual(new Set([`${prefix}-new`]));
      expect(shrunk.map(({ removed, share }) => [removed, share])).toEqual(grown.map((m) => [m.added, m.share]));
      return grown.reduce((sum, { share }) => sum + share, 0) / (replicas / large.members.length);
    });
    const mean = ratios.reduce((sum, ratio) => sum + ratio) / ratios.length;
    expect(mean).toBeLessThan(1.1);
    expect(mean).toBeGreaterThan(0.9);
  });
});

describe('jumpHash', () => {
  it('matches known results of the reference algorithm', () => {
    expect([jumpHash(1, 1), jumpHash(42, 57), jumpHash(0xdead10ccn, 666), jumpHash(256, 1024)]).toEqual([
      0, 43, 361, 520,
    ]);
  });

  it('moves keys only to the new bucket, which gets its share', () => {
    const moved = KEYS.filter((key) => jumpHash(key, 9) !== jumpHash(key, 10));
    expect(new Set(moved.map((key) => jumpHash(key, 10)))).toEqual(new Set([9]));
    expect(moved.length / KEYS.length).toBeCloseTo(0.1, 2);
  });
});

describe('Rendezvous', () => {
  it('gives a new member its weighted share and moves no other keys', () => {
    const before = new Rendezvous(['a', 'b']);
    const after = new Rendezvous([{ id: 'c', weight: 6 }, 'b', 'a']);
    expect(Math.abs(shareOf('c', (key) => after.get(key)) - 0.75)).toBeLessThan(0.01);
    expect(KEYS.filter((key) => after.get(key) !== 'c' && after.get(key) !== before.get(key))).toEqual([]);
  });

  it('ranks members as rendezvousScorer does', () => {
    for (const key of KEYS.slice(0, 50)) {
      const score = rendezvousScorer(key);
      const ranked = names(5).sort((a, b) => score(hashKey(b)) - score(hashKey(a)));
      expect(new Rendezvous(names(5)).preferenceList(key, 5)).toEqual(ranked);
    }
  });

  it('lists next the member that takes over when the owner is removed', () => {
    for (const key of KEYS.slice(0, 50)) {
      const all = new Rendezvous(names(5));
      const rest = new Rendezvous(names(5).filter((id) => id !== all.get(key)));
      expect(all.preferenceList(key, 2)).toEqual([all.get(key), rest.get(key)]);
    }
  });
});

describe('bad input', () => {
  const ring = new HashRing(['a']);
  it.each<[string, string, () => unknown]>([
    ['a duplicate id', 'TROUPE_RING_DUPLICATE_MEMBER', () => ring.with({ id: 'a', weight: 2 })],
    ['a lookup in an empty ring', 'TROUPE_RING_EMPTY', () => ring.without('a').get('k')],
    ['a rendezvous lookup without members', 'TROUPE_RING_EMPTY', () => new Rendezvous([]).get('k')],
    ['a string in place of a list', 'TROUPE_RING_ARGUMENT', () => new HashRing('abc')],
    ['an empty id', 'TROUPE_RING_ARGUMENT', () => new HashRing([''])],
    ['a null member', 'TROUPE_RING_ARGUMENT', () => new HashRing([null as never])],
    ['a weight of zero', 'TROUPE_RING_ARGUMENT', () => new HashRing([{ id: 'a', weight: 0 }])],
    ['too many virtual nodes', 'TROUPE_RING_ARGUMENT', () => new HashRing([{ id: 'a', weight: 1e9 }])],
    ['an unknown hash', 'TROUPE_RING_ARGUMENT', () => new HashRing([], { hash: 'sha1' as never })],
    ['an unknown option', 'TROUPE_RING_ARGUMENT', () => new HashRing([], { replicas: 3 } as never)],
    ['a numeric key', 'TROUPE_RING_ARGUMENT', () => ring.get(7 as never)],
    ['zero replicas', 'TROUPE_RING_ARGUMENT', () => ring.preferenceList('k', 0)],
    ['a negative position', 'TROUPE_RING_ARGUMENT', () => ring.rangeIndex(-1)],
    ['moves between hashes', 'TROUPE_RING_ARGUMENT', () => moves(ring, new HashRing(['a'], { hash: 'ketama' }))],
    ['a negative jump key', 'TROUPE_RING_ARGUMENT', () => jumpHash(-1, 4)],
    ['zero buckets', 'TROUPE_RING_ARGUMENT', () => jumpHash('k', 0)],
  ])('rejects %s with %s', (_, code, call) => {
    expect(call).toThrow(expect.objectContaining({ code }));
  });
});
