import { createHash } from 'node:crypto';
import { createRequire } from 'node:module';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { HashRing } from './index.ts';
import { md5 } from './md5.ts';

/** An independent implementation of ketama. */
const Peer: new (
  weights: Record<string, number>,
) => { get(key: string): string; ring: { value: number; server: string }[] } = createRequire(import.meta.url)(
  'hashring',
);

it('computes the same MD5 digests as node:crypto', async () => {
  const check = (text: string): void => {
    const digest = createHash('md5').update(text).digest();
    expect(md5(text)).toEqual([0, 4, 8, 12].map((offset) => digest.readUInt32LE(offset)));
  };
  for (let length = 0; length < 130; length++) check('x'.repeat(length));
  check('é€😀 and a lone \ud800 surrogate');
  const codePoints = fc.array(fc.oneof(fc.nat(0x900), fc.nat(0x10ffff)));
  await fc.assert(fc.property(codePoints, (codes) => check(String.fromCodePoint(...codes))));
});

it.each([[[1, 1, 1, 1]], [[600, 300, 200, 350, 1000, 800, 950, 100]]])(
  'places tokens and keys as the hashring package does, with weights %j',
  (weights) => {
    const members = weights.map((weight, index) => ({ id: `10.0.1.${index + 1}:11211`, weight }));
    const ring = new HashRing(members, { hash: 'ketama' });
    const peer = new Peer(Object.fromEntries(members.map(({ id, weight }) => [id, weight])));
    const tokens = ring.ranges().map(({ end, members: [server] }) => ({ value: end, server }));
    expect(tokens.slice(0, -1)).toEqual(peer.ring);
    const keys = Array.from({ length: 2000 }, (_, index) => `ключ:${index}`);
    expect(keys.map((key) => ring.get(key))).toEqual(keys.map((key) => peer.get(key)));
  },
);

it.each([
  [7, 160],
  [61, 156],
])('gives each of %i equal servers %i points, as single precision does', (servers, points) => {
  const ids = Array.from({ length: servers }, (_, index) => `10.0.1.${index + 1}:11211`);
  expect(new HashRing(ids, { hash: 'ketama' }).ranges()).toHaveLength(servers * points + 1);
});
