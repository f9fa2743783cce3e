/** Compares the logs of members with the fold of their records, and predicts when they reclaim space. */
import type { Volume } from '@troupe/actors/host';
import type { Core, Shape } from '@troupe/protocol';
import { RecordLog } from '@troupe/service-kit';
import { type SnapshotLayout, SnapshotLog, storageHost } from '@troupe/service-kit/internal';
import { CODES, type Site } from '../site.ts';

type Store = ReturnType<Volume['open']>;
/** A record that truncates replaces all earlier ones. `fold` throws for an invalid one, after it has added it. */
type Item = {
  readonly id: number;
  readonly truncates: boolean;
  readonly isInvalid?: boolean;
  readonly snapshot?: { readonly data: Uint8Array };
};
type Items = Shape<{ Options: object; State: object; Record: Item; Durable: Item[] }>;

const OPERATIONS = 60;
const ENTRY_HEADER_BYTES = 2;
const { foreign } = CODES;

function fold(before: Item[] = [], item: Item): Item[] {
  const items = item.truncates ? [] : before;
  items.push(item);
  if (item.isInvalid) throw new Error('invalid record');
  return items;
}

const core = { fold } as Core<Items>;
const folded = (before: Item[] | undefined, items: readonly Item[]): Item[] => items.reduce(fold, [...(before ?? [])]);

/** A snapshot that is being taken has its bytes only through `bytesBetween`, which this inversion stands for. */
const inverted = (data: Uint8Array): Uint8Array => data.map((byte) => ~byte);
const layout: SnapshotLayout<Items> = {
  mapRecord: (item, copy) => (item.snapshot ? { ...item, snapshot: copy(item.snapshot) } : item),
  snapshotsIn: (items) => items.flatMap(({ snapshot }) => snapshot ?? []),
  truncates: ({ truncates }) => truncates,
  bytesBetween: (data, from, to) => inverted(data.subarray(from, to)),
};

/** Measures the base and the later groups of a log from the outside. */
class Space {
  readonly store: Store;
  readonly #site: Site;
  #base = 0;
  #groups = 0;
  #next = 1;
  #first = 1;

  constructor(site: Site, volume: Volume) {
    this.#site = site;
    this.store = volume.open('log', { create: true });
  }

  get excess(): number {
    return this.#groups - this.#base - this.#site.thresholds.slackBytes;
  }

  expectWrite(isBase: boolean): void {
    const [{ run, thresholds }, { store }] = [this.#site, this];
    const sizes = store.entries(this.#next, store.lastIndex + 1).map(({ length }) => length - ENTRY_HEADER_BYTES);
    const bytes = sizes.reduce((sum, size) => sum + size, 0);
    if (isBase) [this.#first, this.#base, this.#groups] = [this.#next, bytes, 0];
    else this.#groups += bytes;
    this.#next = store.lastIndex + 1;
    run.expect('the first index of a log', store.firstIndex, this.#first);
    run.expect('the entries of a write', sizes.length, Math.ceil(bytes / thresholds.entryBytesMax));
  }
}

const openSpace = async (site: Site): Promise<Space> =>
  new Space(site, await site.drive().disk.openVolume({ path: '/log', owner: 'log', create: true }));

export async function useRecordLog(site: Site): Promise<void> {
  const [{ run }, process, space] = [site, site.launch(), await openSpace(site)];
  const isUsers = run.deal("a user's log", [false, true]);
  const values = {
    encode: (value: unknown) => Buffer.from(JSON.stringify(value)),
    decode: (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString()),
  };
  const open = () => new RecordLog(core, space.store, { foreign, ...(isUsers && { values }) });
  let [log, expected] = [open(), undefined as Item[] | undefined];
  for (let left = OPERATIONS; left > 0; left--) {
    const operation = run.pick('log operation', ['append', 'append', 'append', 'invalid', 'replace', 'load', 'reopen']);
    site.note(operation);
    const items = run.several(4, () => ({ id: run.nextId(), truncates: run.oneIn(14, 'truncates') }));
    const beforeCompactions: unknown[] = [];
    log.beforeCompaction = () => beforeCompactions.push(open().load());
    if (operation === 'reopen') log = open();
    if (operation === 'reopen' || operation === 'load') run.expect('a loaded log', log.load(), expected);
    else if (operation === 'invalid' && isUsers) {
      const { code } = await process.attempt(() =>
        log.append([...items, { id: 0, truncates: false, isInvalid: true }]),
      );
      run.expect('a record that cannot be folded', code, 'invalid record');
    } else {
      const isBase = operation === 'replace' || space.excess > 0 || (isUsers && expected === undefined);
      log[operation === 'replace' ? 'replace' : 'append'](items);
      space.expectWrite(isBase);
      run.expect('the log before a compaction', beforeCompactions, isBase ? [expected] : []);
      expected = operation === 'replace' ? items : folded(expected, items);
    }
    run.expect('the stored log', open().load(), expected);
  }
}

export async function useSnapshotLog(site: Site): Promise<void> {
  const [{ run, thresholds }, process, space] = [site, site.launch(), await openSpace(site)];
  const [{ store }, { chunkBytes }, { disk }] = [space, thresholds, site.drive()];
  const hasOwner = run.deal('owner', [true, true, false]);
  const open = () =>
    new SnapshotLog(core, store, layout, foreign, storageHost(hasOwner ? process.host.owner : undefined));
  const inBlobs = new Set<Item>();
  const blobSizes = (items: readonly Item[] = []): number[] =>
    items.filter((item) => inBlobs.has(item)).map(({ snapshot }) => snapshot?.data.length as number);
  const textOf = (items: Item[] | undefined, read = (data: Uint8Array) => data) =>
    items?.map(({ id, snapshot }) => `${id} ${snapshot && Buffer.from(read(snapshot.data)).toString('hex')}`);
  let [log, expected] = [open(), undefined as Item[] | undefined];

  const draw = (): Item => {
    const [id, truncates] = [run.nextId(), run.oneIn(5, 'truncates')];
    if (!run.oneIn(3, 'snapshot')) return { id, truncates };
    const length = chunkBytes * run.pick('chunks', [1, 1, 2]) + run.choose('more bytes', 3) - 1;
    const item = { id, truncates, snapshot: { data: Uint8Array.from({ length }, (_, at) => id + at) } };
    if (length > chunkBytes) inBlobs.add(item);
    return item;
  };
  /** A crash during a snapshot leaves a part of its blob. */
  const leaveBlob = (): void => {
    const blob = `snapshot-${store.lastIndex + 1}-0`;
    store.write({ chunks: [0, 1, 2, 3].map((index) => ({ blob, index, bytes: Uint8Array.of(index) })) });
  };
  const append = async (items: readonly Item[]): Promise<void> => {
    const [isLarge, stored] = [blobSizes(items).length > 0, blobSizes(expected).reduce((sum, size) => sum + size, 0)];
    const compacts = items.some(layout.truncates)
      ? isLarge || stored > 0 || space.excess > 0
      : space.excess > stored + thresholds.excessBytesMax;
    const isFull = isLarge && run.oneIn(5, 'full');
    if (isLarge && run.oneIn(3, 'unfinished blob')) leaveBlob();
    if (isFull) disk.fill();
    const writing = log.append(items);
    run.expect('whether a write takes several turns', writing !== undefined, isLarge || compacts);
    run.expect('a write', (await process.attempt(() => writing)).code, isFull ? 'TROUPE_STORAGE_FULL' : 'ok');
    disk.free();
    if (isFull) return;
    space.expectWrite(compacts);
    expected = folded(expected, items);
  };

  for (let left = OPERATIONS; left > 0; left--) {
    site.note('use a snapshot log');
    if (run.oneIn(5, 'reopen')) {
      if (run.oneIn(2, 'unfinished blob')) leaveBlob();
      log = open();
      run.expect('a loaded log', textOf(await log.load()), textOf(expected, inverted));
    } else await append(run.several(2, draw));
    const sizes = blobSizes(expected);
    run.expect(
      'the sizes of the blobs',
      store
        .blobs()
        .map(({ bytes }) => bytes)
        .sort(),
      sizes.sort(),
    );
    const { code } = await process.attempt(() => new RecordLog(core, store, { foreign }).load());
    run.expect('the log after a rollback to release 0.2', code, sizes.length > 0 ? foreign : 'ok');
  }
  const dropBlobs = store
    .blobs()
    .slice(-1)
    .map(({ name }) => name);
  store.write({ dropBlobs });
  const { code } = await process.attempt(() => open().load());
  run.expect('a log that lacks a blob', code, dropBlobs.length > 0 ? 'TROUPE_STORAGE_CORRUPT' : 'ok');
}
