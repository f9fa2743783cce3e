/** Restores on real threads that depend on the watchdog, on removed nodes, or on generated keys. */

import { createSystem, type RefOf } from 'troupe';
import { definePbft, KeyValueStore, keyValue, start } from 'troupe/pbft';
import { decodeSnapshot, encodeSnapshot } from 'troupe/snapshot';
import { expect, it } from 'vitest';
import { Keeper } from './fixtures/keeper.ts';
import { Heavy } from './fixtures/orderly.ts';

export const Store = definePbft(import.meta, 'Store', keyValue());
const SETTINGS = { logLevel: 'fatal' } as const;

it('restores one state that takes longer to decode than hangTimeout', async () => {
  await using original = await createSystem({ ...SETTINGS, nodes: 'inline' });
  await original.spawn(Heavy, 800, { name: 'heavy' });
  const snapshot = await original.snapshot({ whenIdle: true });
  const restore = {
    ...snapshot,
    nodes: [...snapshot.nodes, { name: 'n1', lastId: 0, stamp: undefined }],
    actors: snapshot.actors.map((actor) => ({ ...actor, node: 'n1' })),
  };
  await using system = await createSystem({ ...SETTINGS, nodes: [{ name: 'n1', hangTimeout: 1_000 }], restore });
  expect(await (await system.whereis<RefOf<typeof Heavy>>('heavy'))?.ask.count()).toBe(800);
});

it('restores a ref to a removed node as a stopped actor', async () => {
  await using original = await createSystem({ ...SETTINGS, nodes: 1 });
  await original.addNode('extra');
  const keeper = await original.spawn(Keeper, undefined, { node: 'n1', name: 'keeper' });
  await keeper.ask.put(await original.spawn(Keeper, undefined, { node: 'extra' }));
  await original.removeNode('extra');
  const restore = decodeSnapshot(encodeSnapshot(await original.snapshot({ whenIdle: true })));
  await using system = await createSystem({ ...SETTINGS, nodes: 1, restore });
  const items = await (await system.whereis<RefOf<typeof Keeper>>('keeper'))?.ask.items();
  const gone = items?.at(-1) as RefOf<typeof Keeper>;
  await expect(gone.ask.items()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
});

it('continues a PBFT group that generated its keys, and names an option that differs', async () => {
  const options = { machine: Store, nodes: { a: 'main', b: 'main', c: 'main', d: 'main' }, storage: 'memory' } as const;
  await using original = await createSystem(SETTINGS);
  await new KeyValueStore(await start(original, options)).put('greeting', 'hello');
  const restore = decodeSnapshot(encodeSnapshot(await original.snapshot({ whenIdle: true })));
  await using system = await createSystem({ ...SETTINGS, restore });
  await expect(start(system, { ...options, authentication: 'mac' })).rejects.toMatchObject({
    code: 'TROUPE_NAME_TAKEN',
    message: expect.stringContaining('restored from a snapshot with other options (authentication)'),
  });
  const store = new KeyValueStore(await start(system, options));
  await store.put('other', 'value');
  expect(await store.get('greeting')).toMatchObject({ value: 'hello' });
});
