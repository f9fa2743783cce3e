import { createCache } from 'cache-manager';
import Keyv from 'keyv';
import { createSystem } from 'troupe';
import { keyvStore, start } from 'troupe/cache';
import { afterAll, expect, it } from 'vitest';

const system = await createSystem({ nodes: 'inline' });
const cache = await start(system, { nodes: { a: 'main', b: 'main', c: 'main' }, near: true });
afterAll(() => system[Symbol.asyncDispose]());

it('clears only its own namespace, whatever characters that has', async () => {
  const stores = ['a', 'a:b', '*'].map((namespace) => new Keyv({ store: keyvStore(cache), namespace }));
  await Promise.all([cache.set('plain', 1), ...stores.map((keyv) => keyv.set('key', 1))]);
  await Promise.all([stores[0]?.clear(), stores[2]?.clear()]);
  expect(await Promise.all([cache.get('plain'), ...stores.map((keyv) => keyv.get('key'))])).toEqual([
    1,
    undefined,
    1,
    undefined,
  ]);
});

it('serves cache-manager', async () => {
  const manager = createCache({ stores: [new Keyv({ store: keyvStore(cache) })] });
  expect([await manager.wrap('key', () => 'loaded', 60_000), await manager.wrap('key', () => 'again')]).toEqual([
    'loaded',
    'loaded',
  ]);
  await manager.mset([{ key: 'other', value: 2 }]);
  await manager.del('key');
  expect(await manager.mget(['key', 'other'])).toEqual([undefined, 2]);
});

it('rejects anything but a cache', () => {
  expect(() => keyvStore(new Map() as never)).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
});

it.each([
  ['an option', () => new Keyv({ store: keyvStore(cache), namespace: 'batches' })],
  ['its only argument', () => new Keyv(keyvStore(cache))],
])('answers batches if Keyv gets the adapter as %s', async (_name, create) => {
  const keyv = create();
  const entries = ['a', 'b', 'a'].map((key, value) => ({ key, value, ttl: 600_000 }));
  expect(await keyv.setMany(entries)).toEqual([true, true, true]);
  expect(await keyv.getMany(['b', 'absent', 'a', 'b'])).toEqual([1, undefined, 2, 1]);
  expect(await keyv.deleteMany(['a', 'absent'])).toEqual([true, false]);
  expect(await keyv.hasMany(['a', 'b'])).toEqual([false, true]);
  expect(await keyv.deleteMany(['b'])).toEqual([true]);
  expect(await Promise.all([keyv.getMany([]), keyv.setMany([]), keyv.hasMany([])])).toEqual([[], [], []]);
});

it('serves batches of thousands of keys, and clears only its namespace', async () => {
  const create = (namespace: string) => new Keyv({ store: keyvStore(cache), namespace });
  const [keyv, other] = [create('large'), create('other')];
  const keys = Array.from({ length: 12_000 }, (_, index) => `${index}`);
  const all = keys.map(() => true);
  expect(await keyv.setMany(keys.map((key) => ({ key, value: key })))).toEqual(all);
  await other.set('0', 1);
  await other.clear();
  expect([await other.has('0'), await keyv.hasMany(keys), await keyv.getMany(keys)]).toEqual([false, all, keys]);
  expect(await keyv.deleteMany(keys)).toEqual(all);
});
