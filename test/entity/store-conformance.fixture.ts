/** The conformance suite of entity stores. */

import type { EntityChange, EntityItemChange, EntityItemRange, EntityStore } from 'troupe/entity';
import { RandomChooser } from 'troupe/sim';
import { afterAll, beforeAll, expect, it } from 'vitest';

const ODD_KEYS = [
  '',
  '\0',
  'a',
  'a\0',
  "a'; DROP TABLE x; --",
  'user:1',
  '\ud800',
  '\ud801',
  '😀',
  '\uffff'.repeat(512),
];
export const textOf = (record: Uint8Array | undefined) => record && Buffer.from(record).toString();

export const put = (key: string, text: string | undefined): EntityItemChange => [
  key,
  text === undefined ? undefined : new TextEncoder().encode(text),
];

/** Claims a shard, and returns a function that makes changes under its epoch. */
export async function writer(store: EntityStore, type: string, shard: number) {
  const [epoch = 0] = await store.claim([shard]);
  return (key: string, text: string | undefined, dueAt?: number): EntityChange => {
    const record = text === undefined ? undefined : new Uint8Array(Buffer.from(text));
    return { type, key, shard, epoch, record, dueAt };
  };
}

/** Applies a change to a model of its entity's collection. */
function applyItems(model: Map<string, string>, { record, clearItems, items = [] }: EntityChange): void {
  if (record === undefined || clearItems) model.clear();
  if (record === undefined) return;
  for (const [item, value] of items) {
    if (value === undefined) model.delete(item);
    else model.set(item, textOf(value) as string);
  }
}

/** Adds the tests that every store passes. Call it inside `describe`. */
export function storeConformance(open: () => Promise<EntityStore>, isDurable = true): void {
  let store: EntityStore;
  beforeAll(async () => {
    store = await open();
  });
  afterAll(() => store.close());
  const load = async (type: string, ...keys: string[]) =>
    (await store.load(keys.map((key) => ({ type, key })))).map(textOf);

  it('keeps every string apart as a key, and lists keys in order, page by page', async () => {
    const change = await writer(store, 'keys', 1);
    const neighbour = { ...change('sa', 'another type'), type: 'key' };
    expect(await store.save([...ODD_KEYS.map((key, index) => change(key, `${index}`)), neighbour])).toEqual([]);
    expect(await load('keys', ...ODD_KEYS, 'missing')).toEqual([...ODD_KEYS.map((_, index) => `${index}`), undefined]);
    const listed: string[] = [];
    for (
      let page = await store.keys('keys', undefined, 1);
      page.length > 0;
      page = await store.keys('keys', listed.at(-1), 3)
    )
      listed.push(...page);
    expect(listed).toEqual(ODD_KEYS.toSorted());
    await store.save([change('a', undefined), change('never saved', undefined)]);
    expect(await load('keys', 'a')).toEqual([undefined]);
    expect(await store.keys('keys', '\0', 1)).toEqual(['a\0']);
  });

  it('fences off the saves of an earlier epoch, and only those', async () => {
    const [old, other] = [await writer(store, 'fence', 2), await writer(store, 'fence', 3)];
    await store.save([old('a', 'first')]);
    const current = await writer(store, 'fence', 2);
    expect(await store.save([old('a', undefined), other('b', 'kept'), old('c', 'late')])).toEqual([0, 2]);
    expect(await load('fence', 'a', 'b', 'c')).toEqual(['first', 'kept', undefined]);
    expect(await store.epochs([3, 2])).toEqual([other('', '').epoch, current('', '').epoch]);
    expect(await store.save([current('a', 'second')])).toEqual([]);
  });

  it('orders a save and a concurrent claim: the new owner loads the save, or the save is fenced off', async () => {
    for (let round = 0; round < 20; round++) {
      const change = await writer(store, 'race', 4);
      const takeOver = async () => store.claim([5, 4]).then(() => load('race', `${round}`));
      const early = round % 2 === 0 ? takeOver() : undefined;
      const [fenced, [seen]] = await Promise.all([store.save([change(`${round}`, 'saved')]), early ?? takeOver()]);
      expect(seen).toBe(fenced.length === 0 ? 'saved' : undefined);
      expect(await load('race', `${round}`)).toEqual([seen]);
    }
  });

  it('finds due entities of the given shards, earliest first, by their last save', async () => {
    const [change, other] = [await writer(store, 'due', 6), await writer(store, 'due', 7)];
    await store.save(Array.from({ length: 300 }, (_, index) => other(`other ${index}`, '', 5)));
    await store.save(['moved', 'erased', 'cleared'].map((key) => change(key, '', 10)));
    await store.save([
      change('moved', '', 30),
      change('erased', undefined),
      change('cleared', ''),
      change('\ud800', '', 20),
    ]);
    const due = [
      { type: 'due', key: '\ud800', dueAt: 20 },
      { type: 'due', key: 'moved', dueAt: 30 },
    ];
    expect(await store.due([6], 30, 10)).toEqual(due);
    expect(await store.due([6], 29, 10)).toEqual(due.slice(0, 1));
    expect(await store.due([6], 30, 1)).toEqual(due.slice(0, 1));
  });

  it('saves and loads a batch of large records', async () => {
    const [stale, change] = [await writer(store, 'large', 8), await writer(store, 'large', 8)];
    const keys = ['a', 'b', 'c', 'd', 'e'];
    expect(await store.save([...keys.map((key) => change(key, key.repeat(2 ** 20))), stale('f', '')])).toEqual([5]);
    expect((await load('large', ...keys)).map((text) => `${text?.at(-1)}${text?.length}`)).toEqual(
      keys.map((key) => `${key}1048576`),
    );
  });

  it('merges the due entities of several shards', async () => {
    const changes = [await writer(store, 'merge', 10), await writer(store, 'merge', 11)];
    const times = [70, 10, 40, 36 ** 3, 20, 1_700_000_000_000, 35, 36];
    await store.save(times.flatMap((time, index) => changes[index % 2]?.(`${time}`, '', time) ?? []));
    const due = await store.due([11, 10], Number.MAX_SAFE_INTEGER, 7);
    expect(due.map(({ dueAt }) => dueAt)).toEqual(times.toSorted((a, b) => a - b).slice(0, 7));
  });

  const list = async (type: string, key: string, range: Partial<EntityItemRange> = {}) =>
    (await store.listItems?.({ type, key, limit: 1_000, bytes: 2 ** 22, ...range }))?.map(
      ([item, value]) => `${item}=${textOf(value)}`,
    );

  it('orders items as strings, within any bounds and in both directions', async () => {
    const change = await writer(store, 'order', 12);
    const key = '\uffff'.repeat(512);
    const items = [...ODD_KEYS, '\ue000', 'A', 'é'].sort();
    const withItems = (each: string) => ({
      ...change(each, ''),
      items: items.toReversed().map((item) => put(item, 'v')),
    });
    await store.save([withItems('before'), withItems(key), withItems('after')]);
    const bounds = [undefined, '', 'a', 'b', '\ud801', `${key}\0`];
    for (const start of bounds)
      for (const end of bounds) {
        const within = items.filter((item) => item >= (start ?? '') && (end === undefined || item < end));
        const expected = within.map((item) => `${item}=v`);
        expect(await list('order', key, { start, end })).toEqual(expected);
        expect(await list('order', key, { start, end, reverse: true, limit: 3 })).toEqual(
          expected.reverse().slice(0, 3),
        );
      }
  });

  it('ends a page with the item that reaches its bytes', async () => {
    const change = await writer(store, 'pages', 13);
    await store.save([{ ...change('a', ''), items: [put('1', 'aaaa'), put('2', ''), put('3', 'bb'), put('4', 'c')] }]);
    expect(await list('pages', 'a', { bytes: 1 })).toEqual(['1=aaaa']);
    expect(await list('pages', 'a', { bytes: 6 })).toEqual(['1=aaaa', '2=', '3=bb']);
    expect(await list('pages', 'a', { bytes: 2, reverse: true })).toEqual(['4=c', '3=bb']);
  });

  it('matches a model of collections under random puts, deletes, clears, erases and fenced saves', async () => {
    const [stale, change] = [await writer(store, 'model', 14), await writer(store, 'model', 14)];
    const random = new RandomChooser(52);
    const pick = (count: number) => random.choose('step', count);
    const keys = ['a', 'b', 'c'];
    const itemKeys = ['1', '2', '3', '4'];
    const model = new Map(keys.map((key) => [key, new Map<string, string>()]));
    function randomChange(key: string, text: string): EntityChange {
      const [isStale, erases, clearItems] = [pick(5) === 1, pick(8) === 1, pick(6) === 1];
      const items = itemKeys.filter(() => pick(3) === 1).map((item) => put(item, pick(3) === 1 ? undefined : text));
      return { ...(isStale ? stale : change)(key, erases ? undefined : ''), clearItems, items };
    }
    const isFenced = ({ epoch }: EntityChange): boolean => epoch === stale('', '').epoch;
    for (let round = 0; round < 60; round++) {
      const changes = keys.map((key) => randomChange(key, `${round}`));
      for (const saved of changes.filter((each) => !isFenced(each))) applyItems(model.get(saved.key)!, saved);
      const fenced = changes.flatMap((each, index) => (isFenced(each) ? [index] : []));
      expect(await store.save(changes)).toEqual(fenced);
      for (const [key, items] of model)
        expect(await list('model', key)).toEqual([...items].map((item) => item.join('=')).sort());
      const ids = keys.flatMap((key) => itemKeys.map((item) => ({ type: 'model', key, item })));
      expect((await store.loadItems?.(ids))?.map(textOf)).toEqual(
        ids.map(({ key, item }) => model.get(key)?.get(item)),
      );
    }
  });

  it('pages through a long collection, and keeps the items that are written after it is erased', async () => {
    const change = await writer(store, 'long', 15);
    const keys = Array.from({ length: 2_500 }, (_, index) => `${index}`.padStart(4, '0'));
    await store.save([{ ...change('a', ''), items: keys.map((key) => put(key, '')) }]);
    const all = keys.map((key) => `${key}=`);
    expect(await list('long', 'a', { start: '0700' })).toEqual(all.slice(700, 1_700));
    expect(await list('long', 'a', { end: '2400', reverse: true })).toEqual(all.slice(1_400, 2_400).reverse());
    await store.save([change('a', undefined)]);
    await store.save([{ ...change('a', ''), items: [put('2499', 'new')] }]);
    expect(await list('long', 'a')).toEqual(['2499=new']);
  });

  it('saves and loads the largest change', async () => {
    const change = await writer(store, 'largest', 16);
    const keys = [...'1234567'];
    const items = keys.map((key) => put(key, key.repeat(2 ** 20)));
    await store.save([{ ...change('a', 'r'.repeat(2 ** 20)), items }]);
    const values = await store.loadItems?.(keys.map((item) => ({ type: 'largest', key: 'a', item })));
    expect(values?.map((value) => `${textOf(value)?.at(-1)} ${value?.length}`)).toEqual(
      keys.map((key) => `${key} 1048576`),
    );
    expect(await list('largest', 'a')).toHaveLength(4);
  });

  it.skipIf(!isDurable)('keeps records, items, reminders and epochs when it is reopened', async () => {
    const change = await writer(store, 'reopened', 9);
    await store.save([{ ...change('a', 'kept', 7), items: [put('1', 'kept')] }]);
    await store.close();
    await expect(load('reopened', 'a')).rejects.toMatchObject({ code: 'TROUPE_ENTITY_STORE_UNAVAILABLE' });
    store = await open();
    expect(await load('reopened', 'a')).toEqual(['kept']);
    expect(await store.due([9], 7, 10)).toEqual([{ type: 'reopened', key: 'a', dueAt: 7 }]);
    await store.save([{ ...change('b', ''), items: [put('2', 'later')] }]);
    expect([await list('reopened', 'a'), await list('reopened', 'b')]).toEqual([['1=kept'], ['2=later']]);
    expect(await store.epochs([9])).toEqual([change('', '').epoch]);
    expect((await store.claim([9]))[0]).toBeGreaterThan(change('', '').epoch);
  });
}
