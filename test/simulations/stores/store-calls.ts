/** Draws the calls of the `EntityStore` contract and of a reader, and compares their results with the reference. */
import type { EntityChange, EntityId, EntityItemRange, OpenEntityStore, ServiceKind } from '@troupe/entity';
import {
  EntityTables,
  keysWithPrefix,
  NAMESPACES,
  qualified,
  type StoreReader,
  saveOwnRecords,
  shardOfRecord,
} from '@troupe/entity/internal';
import { collect, type Run } from '../model/run.ts';
import { entriesOf, type ReferenceStore, textOf } from './reference-store.ts';

/** They are prefixes of each other, and sort differently as UTF-8. */
const KEYS = ['', 'a', 'a\0', 'a/b', 'a\u00ff', 'b', '\ud83d', '\uffff'];
const BOUNDS = [undefined, undefined, undefined, ...KEYS];
const ENTRY_BYTES = 64;
const LIMITS = [1, 2, 3, 100];

/** Returns the ids that a kind of service uses. Several of them share a shard. */
function idsOf(kind: ServiceKind): EntityId[] {
  const [type, ...others] = ['T', 'Ta', 'T#index'].map((name) =>
    qualified(kind === 'durable' ? NAMESPACES[0] : kind, name),
  ) as [string];
  const ids = KEYS.map((key) => ({ type, key }));
  for (let number = 0; ids.length < KEYS.length + 2; number++)
    if (shardOfRecord({ type, key: `a${number}` }) === shardOfRecord({ type, key: '' }))
      ids.push({ type, key: `a${number}` });
  return [...ids, ...others.map((each) => ({ type: each, key: '' }))];
}

export interface Contents {
  readonly kind: ServiceKind;
  readonly reference: ReferenceStore;
  readonly writesItems: boolean;
  readonly checksVersions: boolean;
}

export class StoreCalls {
  readonly shards: readonly number[];
  readonly store: Required<OpenEntityStore>;
  readonly #run: Run;
  readonly #contents: Contents;
  readonly #reference: ReferenceStore;
  readonly #ids: readonly EntityId[];
  /** Gets the same changes, because a Raft store does not show the size on which its memory limit rests. */
  readonly #tables = new EntityTables();

  constructor(run: Run, store: OpenEntityStore, contents: Contents) {
    this.#run = run;
    this.store = store as Required<OpenEntityStore>;
    this.#contents = contents;
    this.#reference = contents.reference;
    const all = [...idsOf(contents.kind), ...contents.reference.rows.values()];
    this.#ids = [...new Map(all.map(({ type, key }) => [`${type}/${key}`, { type, key }])).values()];
    this.shards = [...new Set(this.#ids.map(shardOfRecord))];
  }

  async claim(shards: readonly number[] = this.shards): Promise<void> {
    const { epochs } = this.#reference;
    const claimed = await this.store.claim(shards);
    for (const [index, shard] of shards.entries()) {
      const epoch = claimed[index] as number;
      this.#run.expect('whether a claim raises the epoch', epoch > (epochs.get(shard) ?? 0), true);
      epochs.set(shard, epoch);
    }
  }

  /** Makes overlapping writes, and then overlapping reads. */
  async round(): Promise<void> {
    const run = this.#run;
    const changes = this.changes();
    const parts = [changes.splice(run.choose('first save', changes.length) + 1), changes].filter(
      ({ length }) => length > 0,
    );
    await Promise.all(parts.map((part) => run.world.sleep(run.choose('gap', 3)).then(() => this.save(part))));
    if (run.oneIn(5, 'claim')) await this.claim(this.#some(this.shards));
    if (run.oneIn(8, 'own record')) await this.#saveOwn();
    await Promise.all(run.several(6, () => this.read()));
  }

  changes(): EntityChange[] {
    const run = this.#run;
    return this.#some(this.#ids).map((id) => {
      const [shard, old] = [shardOfRecord(id), this.#reference.row(id)];
      const expected = run.pick('expected', [
        undefined,
        undefined,
        '',
        'other',
        ...Array(6).fill(old?.record.slice(-3) ?? ''),
      ]);
      const items = this.#some(KEYS).map((key) => [key, run.oneIn(4, 'delete') ? undefined : this.#value()] as const);
      return {
        ...id,
        shard,
        epoch: (this.#reference.epochs.get(shard) as number) - Number(run.oneIn(8, 'stale')),
        record: run.oneIn(6, 'erase') ? undefined : this.#value(),
        // The order of equal times is not specified, so each is unique.
        dueAt: run.pick('due', [undefined, old?.dueAt, run.choose('time', 50) * 2 ** 20 + run.nextId()]),
        expected: expected === undefined ? undefined : Buffer.from(expected),
        // Only entities have items. Troupe's own record types do not.
        ...(this.#contents.writesItems &&
          !id.type.includes('#') &&
          run.pick('items', [{}, { items }, { items }, { items }, { items, clearItems: true }, { clearItems: true }])),
      };
    });
  }

  async save(changes: readonly EntityChange[] = this.changes()): Promise<void> {
    const fenced = await this.store.save(changes);
    this.#tables.save(changes.map((change) => ({ ...change, epoch: 0 })));
    this.#run.expect('the fenced changes', fenced, this.#reference.save(changes, this.#contents.checksVersions));
  }

  async read(): Promise<void> {
    const [run, store, reference] = [this.#run, this.store, this.#reference];
    const [id, limit, bound] = [run.pick('id', this.#ids), run.pick('limit', LIMITS), run.pick('bound', BOUNDS)];
    switch (run.deal('read', ['load', 'items', 'pages', 'keys', 'due', 'epochs'])) {
      case 'load':
        return await this.#load(this.#some(this.#ids));
      case 'items': {
        const ids = this.#some(this.#ids).map((each) => ({ ...each, item: run.pick('item', KEYS) }));
        return run.expect(
          'loadItems',
          (await store.loadItems(ids)).map(textOf),
          ids.map((each) => reference.row(each)?.items.get(each.item)),
        );
      }
      case 'pages': {
        const range = (each: EntityId): EntityItemRange => ({
          ...{ ...each, limit, start: run.pick('start', BOUNDS), end: run.pick('end', BOUNDS) },
          ...{ reverse: run.oneIn(2, 'reverse'), bytes: run.pick('bytes', [2 ** 20, 2 ** 20, 8, 16, 64]) },
        });
        return await this.#list(this.#some(this.#ids).map(range));
      }
      case 'keys': {
        const prefix = run.pick('prefix', ['', '', 'a', 'a', 'a/', 'b']);
        return run.expect(
          'keys',
          await keysWithPrefix(store, id.type, prefix, bound, limit),
          reference.keys(id.type, prefix, bound).slice(0, limit),
        );
      }
      case 'due': {
        const times = reference.due(this.shards, Infinity).flatMap(({ dueAt }) => [dueAt, dueAt - 1]);
        return await this.#due(
          this.shards.filter(() => !run.oneIn(4, 'other shard')),
          run.pick('until', [2 ** 50, ...times]),
          limit,
        );
      }
      case 'epochs':
        return run.expect(
          'epochs',
          await store.epochs(this.shards),
          this.shards.map((shard) => reference.epochs.get(shard)),
        );
    }
  }

  async verify(): Promise<void> {
    const { bytes, data } = this.#tables;
    const records = data.types
      .values()
      .flatMap((rows) => rows.entries().map(([key, { record }]) => [key, record] as const));
    const entries = [...records, ...data.collections.values().flatMap((items) => items.entries())];
    const size = entries.reduce((sum, [key, value]) => sum + ENTRY_BYTES + key.length + value.length, 0);
    this.#run.expect('the size in memory, and after a snapshot', [bytes, new EntityTables(data).bytes], [size, size]);
    const ranges = this.#ids.map((id) => ({ ...id, limit: 100, bytes: 2 ** 20 }));
    await Promise.all([this.#load(this.#ids), this.#list(ranges), this.#due(this.shards, 2 ** 50, 100)]);
  }

  /** Other claims fence off the first attempts. */
  async #saveOwn(): Promise<void> {
    const [run, { store }] = [this.#run, this];
    const change = {
      type: `${this.#ids[0]?.type}#own`,
      key: `${run.nextId()}`,
      record: this.#value(),
      dueAt: undefined,
    };
    let claims = run.deal('competing claims', [0, 1, 4, 5]);
    const succeeds = claims < 5;
    const save = async (changes: readonly EntityChange[]) => {
      if (claims-- > 0) await this.claim([0]);
      return await store.save(changes);
    };
    const competed = { ...store, epochs: store.epochs.bind(store), save };
    const [{ status }] = await Promise.allSettled([saveOwnRecords(competed, [change])]);
    run.expect(
      'the save of an own record',
      [status, (await store.load([change])).map(textOf)],
      succeeds ? ['fulfilled', [textOf(change.record)]] : ['rejected', [undefined]],
    );
    await saveOwnRecords(store, [{ ...change, record: undefined }]);
  }

  async #load(ids: readonly EntityId[]): Promise<void> {
    this.#run.expect(
      'load',
      (await this.store.load(ids)).map(textOf),
      ids.map((id) => this.#reference.row(id)?.record),
    );
  }

  async #list(ranges: readonly EntityItemRange[]): Promise<void> {
    const pages = await Promise.all(ranges.map((range) => this.store.listItems(range)));
    for (const [index, range] of ranges.entries())
      this.#run.expect('listItems', [range, entriesOf(pages[index] ?? [])], [range, this.#reference.page(range)]);
  }

  async #due(shards: readonly number[], until: number, limit: number): Promise<void> {
    this.#run.expect(
      'due',
      await this.store.due(shards, until, limit),
      this.#reference.due(shards, until).slice(0, limit),
    );
  }

  #some<T>(values: readonly T[]): T[] {
    return [...new Set(this.#run.several(10, () => this.#run.pick('element', values)))];
  }

  #value(): Uint8Array {
    return Buffer.from(`${this.#run.nextId()}`.padStart(this.#run.pick('size', [8, 8, 8, 8, 64, 64, 2_100]), '.'));
  }
}

export async function verifyReader(run: Run, reader: StoreReader, { kind, reference }: Contents): Promise<void> {
  const { types } = reference;
  run.expect(
    'the kind and the types',
    [reader.kind, await reader.types()],
    [kind, types.filter((type) => !type.includes('#'))],
  );
  const epochs = await reader.epochs();
  for (const [shard, epoch] of reference.epochs) run.expect('a saved epoch', epochs[shard], epoch);
  for (const prefix of ['', '', 'a', run.deal('prefix', KEYS)]) {
    const id = run.pick('id', [...idsOf(kind), ...reference.rows.values()]);
    const records = reference.keys(id.type, prefix).map((key) => [key, reference.row({ ...id, key })?.record]);
    run.expect('the saved records', entriesOf(await collect(reader.records(id.type, prefix))), records);
    run.expect(
      'the saved items',
      entriesOf(await collect(reader.items(id, prefix))),
      reference.items(id).filter(([key]) => key.startsWith(prefix)),
    );
    const row = reference.row(id);
    run.expect(
      'a saved record and item',
      (await Promise.all([reader.record(id), reader.item(id, prefix)])).map(textOf),
      [row?.record, row?.items.get(prefix)],
    );
  }
}
