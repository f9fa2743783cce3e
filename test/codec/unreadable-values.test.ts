/** A stored value whose class can no longer decode it, as after a change to that class. */
import { createSystem, registerClass } from 'troupe';
import { expect, it } from 'vitest';
import { STORES } from './stores.fixture.ts';

const PATIENT = { timeout: 60_000 };

let isReadable = true;
class Retired {}
registerClass('unreadable.Retired', Retired, {
  encode: () => null,
  decode() {
    if (!isReadable) throw new Error('This form is no longer supported.');
    return new Retired();
  },
});

it.each(Object.entries(STORES))('a write on %s that finds one reports that it was applied', async (_engine, start) => {
  await using system = await createSystem({ nodes: 'inline', handleSigterm: false, logLevel: 'fatal' });
  using store = await start(system, { nodes: { a: 'main', b: 'main', c: 'main', d: 'main' }, storage: 'memory' });
  await using _handle = store.handle;
  isReadable = true;
  for (const key of ['set', 'deleted', 'read']) await store.put(key, new Retired(), PATIENT);
  isReadable = false;

  await expect(store.compareAndSet('set', { revision: 9 }, 0, PATIENT)).rejects.toMatchObject({ kind: 'invalid' });
  await expect(store.compareAndSet('set', { revision: 1 }, 'new', PATIENT)).rejects.toMatchObject({
    kind: 'failed',
    data: { key: 'set', revision: 4 },
  });
  await expect(store.compareAndDelete('deleted', { revision: 2 }, PATIENT)).rejects.toMatchObject({ kind: 'failed' });
  const success = [
    { kind: 'get', key: 'read' },
    { kind: 'put', key: 'written', value: 1 },
  ] as const;
  await expect(store.transaction({ success }, PATIENT)).rejects.toMatchObject({
    kind: 'failed',
    data: { key: 'read', succeeded: true, revision: 6 },
  });

  await store.delete('read', PATIENT);
  const { entries } = await store.range({}, PATIENT);
  expect(entries.map(({ key, value }) => [key, value])).toEqual([
    ['set', 'new'],
    ['written', 1],
  ]);
});
