import { type NodeId, nodeId, type Ticks } from '@troupe/protocol';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Clock, COUNTER_MAX, COUNTER_MERGED_MAX } from './clock.ts';
import { execute, pairs, seenBy } from './execution.fixture.ts';
import { HLC_COUNTER_MAX, hybridLogicalClock } from './hybrid-logical-clock.ts';
import { lamportClock } from './lamport-clock.ts';
import { compareMatrices, forgetNode, MATRIX_ROWS_MAX, matrixClock, stableCut } from './matrix-clock.ts';
import { physicalClock, physicalDuration, readPhysical } from './physical-clock.ts';
import {
  compactVector,
  compareVectors,
  mergeVectors,
  raiseFloor,
  VECTOR_ENTRIES_MAX,
  type Vector,
  type VectorState,
  vectorClock,
} from './vector-clock.ts';

const seeds = fc.integer({ min: 0, max: 2 ** 31 - 1 });
const n1 = nodeId('n1');
const n2 = nodeId('n2');
const at = (now: number) => now as Ticks;

/** Checks that e's timestamp is before f's if e happened before f. */
function expectClockCondition<State, Stamp>(clock: Clock<State, Stamp>, seed: number): void {
  for (const [e, f, isBefore] of pairs(execute(clock, { seed })))
    if (isBefore) expect(clock.compare(e.stamp, f.stamp)).toBe('before');
}

/** Checks that e's timestamp is before f's if and only if e happened before f. */
function expectCharacterization<State, Stamp>(clock: Clock<State, Stamp>, seed: number): void {
  for (const [e, f, isBefore] of pairs(execute(clock, { seed })))
    expect(clock.compare(e.stamp, f.stamp) === 'before').toBe(isBefore);
}

describe('a Lamport clock', () => {
  it('respects the happened-before relation', async () => {
    await fc.assert(fc.property(seeds, (seed) => expectClockCondition(lamportClock, seed)));
  });

  it('orders all events totally', () => {
    const { compare } = lamportClock;
    for (const [{ stamp: e }, { stamp: f }] of pairs(execute(lamportClock, { seed: 7 })))
      expect([compare(e, f), compare(f, e)].sort()).toEqual(['after', 'before']);
  });

  it('rejects malformed timestamps', () => {
    const state = lamportClock.init(n1);
    const stamps = [
      { time: COUNTER_MAX + 1, node: n2 },
      { time: -1, node: n2 },
      { time: 1 },
      null,
      'x',
      { time: 0.5, node: n2 },
    ];
    for (const stamp of stamps) expect(lamportClock.refusal(state, stamp, at(0))).toBe('a malformed stamp');
  });
});

describe('a vector clock', () => {
  it('captures the happened-before relation exactly', async () => {
    await fc.assert(fc.property(seeds, (seed) => expectCharacterization(vectorClock, seed)));
  });

  it('returns timestamps that later events do not mutate', () => {
    const state = vectorClock.init(n1);
    const first = vectorClock.tick(state, at(0));
    vectorClock.tick(state, at(0));
    expect(first).toEqual(new Map([[n1, 1]]));
  });

  const vectors = fc
    .dictionary(fc.constantFrom('n1', 'n2', 'n3', 'n4'), fc.integer({ min: 1, max: 4 }))
    .map((counts): Vector => new Map(Object.entries(counts).map(([node, count]) => [nodeId(node), count])));

  it('compares compacted vectors like the full ones', async () => {
    await fc.assert(
      fc.property(vectors, vectors, vectors, (a, b, floor) => {
        const [highA, highB] = [mergeVectors(a, floor), mergeVectors(b, floor)];
        const full = compareVectors(highA, highB);
        const [shortA, shortB] = [compactVector(highA, floor), compactVector(highB, floor)];
        expect(compareVectors(shortA, shortB, floor)).toBe(full);
        expect(compareVectors(shortA, highB, floor)).toBe(full);
        expect(compareVectors(highA, shortB, floor)).toBe(full);
      }),
    );
  });

  it('rejects a floor that a vector has not reached', () => {
    expect(() => compactVector(new Map([[n1, 1]]), new Map([[n1, 2]]))).toThrow(
      'Expected a stamp at or above the floor',
    );
    expect(() => raiseFloor(vectorClock.init(n1), new Map([[n2, 2]]))).toThrow(
      'Expected a floor that this node has reached',
    );
  });

  it('omits a departed node once the floor covers its last event', () => {
    const state = vectorClock.init(n1);
    vectorClock.receive(state, new Map([[n2, 5]]), at(0));
    raiseFloor(state, new Map([[n2, 5]]));
    expect([...vectorClock.tick(state, at(0)).keys()]).toEqual([n1]);
    // A late message does not add the node back.
    expect([...vectorClock.receive(state, new Map([[n2, 4]]), at(0)).keys()]).toEqual([n1]);
  });

  it('captures happened-before above a rising floor, despite late messages from below it', async () => {
    let ordered = 0;
    await fc.assert(
      fc.property(seeds, (seed) => {
        const states = new Map<NodeId, VectorState>();
        let floor: Vector = new Map();
        let events = 0;
        const happened = execute(vectorClock, {
          seed,
          nodes: 3,
          events: 120,
          after(state, node) {
            states.set(node, state);
            if (++events > 60 || states.size < 3) return;
            const all = [...states.values()];
            const reached = (of: NodeId) => all.map(({ counts }) => counts.get(of) ?? floor.get(of) ?? 0);
            floor = new Map([...states.keys()].map((of) => [of, Math.min(...reached(of))]));
            for (const each of all) raiseFloor(each, floor);
          },
        });
        const isAbove = (event: (typeof happened)[number]) => {
          const seen = seenBy(happened, event);
          return [...floor].every(([node, count]) => (seen.get(node) ?? 0) >= count);
        };
        const above = new Set(happened.filter(isAbove));
        for (const [e, f, isBefore] of pairs(happened)) {
          if (!above.has(e) || !above.has(f)) continue;
          expect(compareVectors(e.stamp, f.stamp, floor) === 'before').toBe(isBefore);
          if (isBefore && floor.size > 0) ordered++;
        }
      }),
    );
    expect(ordered).toBeGreaterThan(1_000);
  });

  it('rejects new nodes at VECTOR_ENTRIES_MAX, with an error that names the remedy', () => {
    const state = vectorClock.init(n1);
    const one = (index: number): Vector => new Map([[nodeId(`other${index}`), 1]]);
    const others = Array.from({ length: VECTOR_ENTRIES_MAX - 1 }, (_, index) => [...one(index + 1)]);
    vectorClock.receive(state, new Map(others.flat()), at(0));
    const peer = vectorClock.init(nodeId('other1'));
    expect(vectorClock.refusal(peer, vectorClock.tick(state, at(0)), at(0))).toBeUndefined();
    const next = one(VECTOR_ENTRIES_MAX);
    expect(vectorClock.refusal(state, next, at(0))).toBe('a stamp that names more nodes than this clock has room for');
    expect(() => vectorClock.receive(state, next, at(0))).toThrow(
      expect.objectContaining({ code: 'TROUPE_CLOCK_FULL', message: expect.stringContaining('raiseFloor') }),
    );
    // Known nodes are still accepted, and new ones are accepted again after the floor is raised.
    expect(vectorClock.refusal(state, one(1), at(0))).toBeUndefined();
    raiseFloor(state, one(1));
    expect(vectorClock.refusal(state, next, at(0))).toBeUndefined();
    expect(vectorClock.receive(state, next, at(0)).size).toBe(VECTOR_ENTRIES_MAX);
  });

  it('rejects oversized and malformed vectors', () => {
    const many = new Map(Array.from({ length: 5_000 }, (_, index) => [nodeId(`n${index}`), 1]));
    for (const stamp of [many, new Map([['', 1]]), new Map([[n1, -1]]), {}, undefined])
      expect(vectorClock.refusal(vectorClock.init(n1), stamp, at(0))).toBe('a malformed stamp');
  });
});

describe('a matrix clock', () => {
  it('captures the happened-before relation exactly', async () => {
    await fc.assert(fc.property(seeds, (seed) => expectCharacterization(matrixClock, seed)));
  });

  it('finds a stable cut that never exceeds what any node has seen', () => {
    let stable = 0;
    for (let seed = 0; seed < 100; seed++) {
      const happened = execute(matrixClock, { seed, nodes: 3, events: 120 });
      const nodes = [...new Set(happened.map(({ node }) => node))];
      const seen = new Map<NodeId, Vector>();
      for (const event of happened) {
        const { node, state, stamp } = event;
        const counts = seenBy(happened, event);
        seen.set(node, counts);
        expect(stamp.rows.get(node)).toEqual(counts);
        for (const [of, count] of stableCut(state, nodes)) {
          stable++;
          for (const other of nodes) expect(seen.get(other)?.get(of) ?? 0).toBeGreaterThanOrEqual(count);
        }
      }
    }
    expect(stable).toBeGreaterThan(1_000);
  });

  it('forgets a node', () => {
    const state = matrixClock.init(n1);
    const other = matrixClock.init(n2);
    matrixClock.receive(state, matrixClock.tick(other, at(0)), at(0));
    forgetNode(state, n2);
    expect(() => forgetNode(state, n1)).toThrow('Expected a node other than the local node');
    expect(matrixClock.tick(state, at(0))).toEqual({ node: n1, rows: new Map([[n1, new Map([[n1, 2]])]]) });
  });

  it('keeps events ordered after forgetting a node, and late messages do not add the node back', () => {
    const [state, left, third] = [matrixClock.init(n1), matrixClock.init(n2), matrixClock.init(nodeId('n3'))];
    const last = matrixClock.tick(left, at(0));
    const before = matrixClock.receive(state, last, at(0));
    const told = matrixClock.receive(third, before, at(0));
    forgetNode(state, n2);
    const after = matrixClock.tick(state, at(0));
    expect([matrixClock.compare(before, after), matrixClock.compare(after, before)]).toEqual(['before', 'after']);
    expect(matrixClock.compare(told, after)).toBe('concurrent');
    expect(compareMatrices(last, after, state.floor)).toBe('before');
    for (const late of [told, last]) matrixClock.receive(state, late, at(0));
    const names = [...state.rows].flatMap(([node, row]) => [node, ...row.keys()]);
    expect(names).not.toContain(n2);
  });

  it('rejects new nodes at MATRIX_ROWS_MAX', () => {
    const state = matrixClock.init(n1);
    const other = (index: number) => matrixClock.tick(matrixClock.init(nodeId(`other${index}`)), at(0));
    for (let index = 1; index < MATRIX_ROWS_MAX; index++) matrixClock.receive(state, other(index), at(0));
    const peer = matrixClock.init(nodeId('other1'));
    expect(matrixClock.refusal(peer, matrixClock.tick(state, at(0)), at(0))).toBeUndefined();
    const next = other(MATRIX_ROWS_MAX);
    expect(matrixClock.refusal(state, next, at(0))).toBe('a stamp that names more nodes than this clock has room for');
    expect(() => matrixClock.receive(state, next, at(0))).toThrow(
      expect.objectContaining({ code: 'TROUPE_CLOCK_FULL' }),
    );
    forgetNode(state, nodeId('other1'));
    expect(matrixClock.refusal(state, next, at(0))).toBeUndefined();
  });

  it('rejects malformed matrices', () => {
    for (const stamp of [{}, { node: n1, rows: new Map([[n2, 1]]) }, { node: n1, rows: {} }, undefined])
      expect(matrixClock.refusal(matrixClock.init(n1), stamp, at(0))).toBe('a malformed stamp');
  });
});

describe('received counters near COUNTER_MAX', () => {
  const clocks = [
    [lamportClock, (time: number) => ({ time, node: n2 })],
    [vectorClock, (count: number) => new Map([[n1, count]])],
    [matrixClock, (count: number) => ({ node: n2, rows: new Map([[n2, new Map([[n1, count]])]]) })],
  ] as unknown as readonly (readonly [Clock<unknown, unknown>, (count: number) => unknown])[];

  it.each(clocks.map(([clock, stampOf]) => [clock.name, clock, stampOf] as const))(
    'do not stop a %s from ordering events',
    (_name, clock, stampOf) => {
      for (const claimed of [COUNTER_MAX, COUNTER_MERGED_MAX + 1, COUNTER_MERGED_MAX]) {
        const state = clock.init(n1);
        expect(clock.refusal(state, stampOf(claimed), at(0))).toBeUndefined();
        let last = clock.receive(state, stampOf(claimed), at(0));
        for (let event = 0; event < 3; event++) {
          const next = clock.tick(state, at(0));
          expect(clock.compare(last, next)).toBe('before');
          // Peers still accept this clock's timestamps.
          expect(clock.refusal(clock.init(n2), next, at(0))).toBeUndefined();
          last = next;
        }
      }
    },
  );
});

describe('a hybrid logical clock', () => {
  /** Clocks with a skew of at most `most`, which occasionally jump within that range. */
  const skewed = (seed: number, most: number) => (node: number, time: number) =>
    time + most + (((node * 7_919 + seed + Math.floor(time / 20) * node) % (2 * most + 1)) - most);

  it('respects the happened-before relation despite clock skew', async () => {
    const clock = hybridLogicalClock({ offsetTicksMax: at(100) });
    await fc.assert(
      fc.property(seeds, (seed) => {
        for (const [e, f, isBefore] of pairs(execute(clock, { seed, physical: skewed(seed, 50) })))
          if (isBefore) expect(clock.compare(e.stamp, f.stamp)).toBe('before');
      }),
    );
  });

  it('stays within the clock skew of physical time', async () => {
    const most = 50;
    const clock = hybridLogicalClock({ offsetTicksMax: at(2 * most) });
    await fc.assert(
      fc.property(seeds, (seed) => {
        for (const { stamp, now } of execute(clock, { seed, events: 200, physical: skewed(seed, most) })) {
          expect(stamp.l).toBeGreaterThanOrEqual(now);
          expect(stamp.l - now).toBeLessThanOrEqual(2 * most);
        }
      }),
    );
  });

  it('keeps increasing after a backward jump and when its counter overflows', () => {
    const clock = hybridLogicalClock();
    const state = clock.init(n1);
    let last = clock.tick(state, at(1_000));
    for (let i = 0; i <= HLC_COUNTER_MAX + 5; i++) {
      const next = clock.tick(state, at(10));
      expect(next.c).toBeLessThanOrEqual(HLC_COUNTER_MAX);
      if (clock.compare(last, next) !== 'before') expect.fail('stamps go on');
      last = next;
    }
    expect(last.l).toBe(1_001);
  });

  it('accepts timestamps from peers after a backward jump, and restores the normal bound once the clock is corrected', () => {
    const clock = hybridLogicalClock({ offsetTicksMax: at(10) });
    const state = clock.init(n1);
    const hour = 3_600_000;
    let last = clock.tick(state, at(2 * hour));
    for (let later = 0; later <= 2 * hour; later += hour / 60) {
      const [now, stamp] = [at(hour + later), { l: 2 * hour + later, c: 0, node: n2 }];
      expect(clock.refusal(state, stamp, now)).toBeUndefined();
      const next = clock.receive(state, stamp, now);
      expect([clock.compare(last, next), clock.compare(stamp, next)]).toEqual(['before', 'before']);
      last = next;
    }
    const corrected = at(4 * hour);
    expect(clock.refusal(state, { l: corrected + 11, c: 0, node: n2 }, corrected)).toBeDefined();
  });

  it('still rejects a timestamp a year ahead after a backward jump', () => {
    const clock = hybridLogicalClock({ offsetTicksMax: at(500) });
    const state = clock.init(n1);
    const [hour, year] = [3_600_000, 31_536_000_000];
    const bad = (now: number) => clock.refusal(state, { l: 2 * hour + year, c: 0, node: n2 }, at(now));
    clock.tick(state, at(2 * hour));
    for (let later = 0; later < hour; later += hour / 60) {
      expect(bad(hour + later)).toBe('a stamp further ahead than clocks may be apart');
      // Repeated timestamps at the maximum offset do not accumulate.
      const ahead = { l: 2 * hour + later + 500, c: 0, node: n2 };
      expect(clock.refusal(state, ahead, at(hour + later))).toBeUndefined();
      clock.receive(state, ahead, at(hour + later));
      expect(clock.refusal(state, { ...ahead, l: ahead.l + 1 }, at(hour + later))).toBeDefined();
    }
  });

  it('rejects a timestamp more than offsetTicksMax ahead', () => {
    const clock = hybridLogicalClock({ offsetTicksMax: at(10) });
    const state = clock.init(n1);
    expect(clock.refusal(state, { l: 111, c: 0, node: n2 }, at(100))).toBe(
      'a stamp further ahead than clocks may be apart',
    );
    expect(clock.refusal(state, { l: 110, c: 0, node: n2 }, at(100))).toBeUndefined();
    expect(clock.refusal(state, { l: 1, c: HLC_COUNTER_MAX + 1, node: n2 }, at(100))).toBe('a malformed stamp');
    expect(() => hybridLogicalClock({ offsetTicksMax: at(-1) })).toThrow('Expected offsetTicksMax');
  });
});

describe('a physical clock', () => {
  it('follows αt + β, and can order an effect before its cause under skew', () => {
    expect(readPhysical({ driftPerMillion: 100, offset: 5 }, 1e6)).toBe(1e6 + 100 + 5);
    expect(physicalDuration({ driftPerMillion: -500_000, offset: 0 }, 10)).toBe(20);
    const off = execute(physicalClock, { seed: 3, events: 300, physical: (node, time) => time + 100 - node * 30 });
    const wrong = [...pairs(off)].filter(
      ([e, f, isBefore]) => isBefore && physicalClock.compare(e.stamp, f.stamp) === 'after',
    );
    expect(wrong.length).toBeGreaterThan(0);
  });
});
