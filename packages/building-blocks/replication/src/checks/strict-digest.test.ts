import { nodeInspector } from '@troupe/actors/internal';
import { decodeValue, encodeValue, isSameValue } from '@troupe/codec';
import { registerClass } from '@troupe/protocol';
import { atOnce } from '@troupe/state-machine';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { graphDigestOf } from './graph-digest.ts';
import { outlinesDiffer, statesDiffer } from './state-hasher.ts';

class Box {
  readonly #content: unknown;
  constructor(content: unknown) {
    this.#content = content;
  }
  get content(): unknown {
    return this.#content;
  }
}
registerClass('digest.Box', Box, { encode: ({ content }) => content, decode: (content) => new Box(content) });

const LEAVES: readonly (() => unknown)[] = [
  ...[0, -0, 0n, 2 ** 40, 2n ** 40n, '0', null, undefined].map((leaf) => () => leaf),
  ...['\ud800', '\ud801'].map((half) => () => half.repeat(70)),
  ...[0, 1].flatMap((n) => [
    () => new Date(n),
    () => Uint8Array.of(n),
    () => Buffer.of(n),
    () => new Box(n),
    () => new Array(n),
    () => new Temporal.Instant(BigInt(n)),
    () => Object.assign(new Error('failed'), { code: n }),
  ]),
  () => Float64Array.of(Number.NaN),
  () => new Float64Array(BigUint64Array.of(0xfff8_0000_0000_0001n).buffer),
];
const KINDS = ['object', 'null', 'array', 'map', 'set'] as const;

/** A link below 0 is a leaf, and any other is the index of a container. */
type Graph = readonly { readonly kind: (typeof KINDS)[number]; readonly links: readonly number[] }[];

const link = fc.oneof(fc.nat(3), fc.integer({ min: -LEAVES.length, max: -1 }));
const container = fc.record({ kind: fc.constantFrom(...KINDS), links: fc.array(link, { maxLength: 3 }) });
const graphs = fc.array(container, { minLength: 1, maxLength: 4 });

/** With several layers, each link leads to the next layer's copy of its target, and keys have the opposite order. */
function build(graph: Graph, layers = 1): unknown {
  const empty = {
    object: () => ({}),
    null: () => Object.create(null),
    array: () => [],
    map: () => new Map(),
    set: () => new Set(),
  };
  const copies = Array.from({ length: layers }, () => graph.map(({ kind }) => empty[kind]()));
  for (const [layer, objects] of copies.entries())
    for (const [index, { links }] of graph.entries()) {
      const parts = links.map((to) =>
        to < 0 ? LEAVES[-1 - to]?.() : copies[(layer + 1) % layers]?.[to % graph.length],
      );
      const object = objects[index];
      for (const [at, part] of layers > 1 ? [...parts.entries()].reverse() : parts.entries())
        if (object instanceof Set) object.add(part);
        // 0 and -0 are one key, so its value must not depend on their order.
        else if (object instanceof Map) object.set(part, part === 0 ? 0 : part);
        else object[Array.isArray(object) ? at : `key${at}`] = part;
    }
  return copies[0]?.[0];
}

const digest = (value: unknown) => atOnce(graphDigestOf(value));
const verdicts = (a: unknown, b: unknown): boolean[] => [isSameValue(a, b), !statesDiffer(digest(a), digest(b))];

describe('the digest of a state', () => {
  it('is the same for a copy, and for the same data with other sharing and order', () =>
    fc.assert(
      fc.property(graphs, fc.integer({ min: 2, max: 3 }), (graph, layers) => {
        const value = build(graph);
        expect(verdicts(value, build(graph, layers))).toEqual([true, true]);
        expect(verdicts(value, decodeValue(encodeValue(value, { inspector: nodeInspector() })))).toEqual([true, true]);
      }),
      { numRuns: 500 },
    ));

  it('agrees with the equality after a small change', () =>
    fc.assert(
      fc.property(graphs, fc.nat(), container, fc.boolean(), (graph, at, other, isKind) => {
        const index = at % graph.length;
        const { kind, links } = graph[index] as typeof other;
        const changed = isKind
          ? { kind: other.kind, links }
          : { kind, links: [...other.links.slice(0, 1), ...links.slice(1)] };
        const [isEqual, hasSameDigest] = verdicts(build(graph), build(graph.with(index, changed), 2));
        expect(hasSameDigest).toBe(isEqual);
      }),
      { numRuns: 1_000 },
    ));

  it('agrees with the equality on every pair of leaves', () => {
    for (const a of LEAVES) for (const b of LEAVES) expect(new Set(verdicts([a()], [b()])).size).toBe(1);
  });

  it('has an outline that leaves out what a read may change', () => {
    const state = (n: number, m: number) => digest([new Box(n), Object.assign(/a/g, { lastIndex: n }), m]);
    expect([outlinesDiffer(state(0, 0), state(1, 0)), outlinesDiffer(state(0, 0), state(0, 1))]).toEqual([false, true]);
  });

  it('is compared with that of release 0.8, unless a cycle makes that unreliable', () => {
    const older = (value: unknown) => ({ ...digest(value), strict: undefined });
    const loop: Graph = [{ kind: 'array', links: [0, -1] }];
    expect([statesDiffer(older([1]), digest([1])), statesDiffer(older([1]), digest([2]))]).toEqual([false, true]);
    expect(statesDiffer(older(build(loop)), digest(build(loop, 2)))).toBe(false);
  });
});
