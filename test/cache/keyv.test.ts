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
