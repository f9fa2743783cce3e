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
    kind: 'outcome-unknown',
    data: { key: 'set', revision: 4 },
  });
  await expect(store.compareAndDelete('deleted', { revision: 2 }, PATIENT)).rejects.toMatchObject({
    kind: 'outcome-unknown',
  });
  const success = [
    { kind: 'get', key: 'read' },
    { kind: 'put', key: 'written', value: 1 },
  ] as const;
  await expect(store.transaction({ success }, PATIENT)).rejects.toMatchObject({
    kind: 'outcome-unknown',
    data: { key: 'read', succeeded: true, revision: 6 },
  });

  await store.delete('read', PATIENT);
  const { entries } = await store.range({}, PATIENT);
  expect(entries.map(({ key, value }) => [key, value])).toEqual([
    ['set', 'new'],
    ['written', 1],
  ]);
});

it.each(Object.entries(STORES))('a read on %s names its key, and a put rejects it', async (_engine, start) => {
  await using system = await createSystem({ nodes: 'inline', handleSigterm: false, logLevel: 'fatal' });
  using store = await start(system, { nodes: { a: 'main', b: 'main', c: 'main', d: 'main' }, storage: 'memory' });
  await using _handle = store.handle;
  isReadable = true;
  await store.put('a', 1, PATIENT);
  await store.put('b', new Retired(), PATIENT);
  isReadable = false;

  const unreadable = { code: 'TROUPE_FRAME_MALFORMED', data: { key: 'b' } };
  await expect(store.get('b', PATIENT)).rejects.toMatchObject(unreadable);
  await expect(store.range({}, PATIENT)).rejects.toMatchObject(unreadable);
  const entries = store.entries({}, PATIENT);
  expect((await entries.next()).value).toMatchObject({ key: 'a' });
  await expect(entries.next()).rejects.toMatchObject(unreadable);

  const fields = Object.fromEntries(Array.from({ length: 40 }, (_, n) => [`field${n}`, n]));
  for (const value of [new Retired(), { first: new Retired(), ...fields }, { ...fields, last: new Retired() }])
    await expect(store.put('c', value, PATIENT)).rejects.toMatchObject({ kind: 'invalid' });
  expect(await store.get('c', PATIENT)).toBeNull();
});
