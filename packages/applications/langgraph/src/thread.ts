/** Reads and writes the documents of one LangGraph thread. No message carries more than a few megabytes. */

import { attach, type EntityAsk, type EntityDefinition, type RangeOptions } from '@troupe/entity';
import { clientHost } from '@troupe/service-kit';
import { BATCH_CHUNKS, Checkpoints, chunkKey, type Destination, type ThreadProtocol } from './checkpoints.ts';
import { type Document, digest, joinDocument, type Manifest, type SplitDocument } from './document.ts';
import type { SaverAccess } from './saver-access.ts';

/** The longest id that fits in a key together with a prefix and a hash. */
export const ID_LENGTH_MAX = 400;
/** The most documents in a page. */
const PAGE_MAX = 64;
export const PREFIXES = { index: 'order/', checkpoint: 'checkpoint/', latest: 'latest/', writes: 'writes/' } as const;
const INDEX = PREFIXES.index;

/** Selects checkpoints. An absent field selects all. */
export interface Selection {
  readonly namespace: string | undefined;
  readonly id: string | undefined;
  readonly before?: string | undefined;
}

/** JSON keeps strings with different lone surrogates apart. */
const digestOf = (...parts: string[]): string => digest(JSON.stringify(parts));
export const checkpointPrefix = (namespace: string): string => `${PREFIXES.checkpoint}${digestOf(namespace)}/`;
const latestKey = (namespace: string): string => `${PREFIXES.latest}${digestOf(namespace)}`;
export const writesPrefix = (namespace: string, id: string): string => `${PREFIXES.writes}${digestOf(namespace, id)}/`;

export class Thread {
  readonly key: string;
  private readonly connection: SaverAccess;

  private constructor(connection: SaverAccess, key: string) {
    this.connection = connection;
    this.key = key;
  }

  static of(connection: SaverAccess, id: string): Thread {
    return new Thread(connection, id.length <= ID_LENGTH_MAX ? id : id.slice(0, ID_LENGTH_MAX) + digestOf(id));
  }

  static async *all(connection: SaverAccess): AsyncGenerator<Thread> {
    await using entities = await connection.call(async (system) => {
      const service = (await system.services()).find(({ kind }) => kind === 'entity');
      return await attach(system, service && { name: service.name });
    });
    const keys = entities.keys(Checkpoints)[Symbol.asyncIterator]();
    for (;;) {
      // An iterator that has failed is done, so a retry would cut the list short.
      const [read] = await connection.call(() => Promise.allSettled([keys.next()]));
      if (read.status === 'rejected') throw read.reason;
      if (read.value.done) return;
      yield new Thread(connection, read.value.value);
    }
  }

  putCheckpoint(namespace: string, id: string, parentId: string | undefined, document: SplitDocument): Promise<void> {
    const prefix = checkpointPrefix(namespace);
    const index = `${INDEX}${id}\0${digestOf(namespace)}`;
    const parent = parentId && prefix + parentId;
    return this.put({ key: prefix + id, parent, index, latest: latestKey(namespace) }, document);
  }

  putWrites(namespace: string, id: string, document: SplitDocument): Promise<void> {
    return this.put({ prefix: writesPrefix(namespace, id) }, document);
  }

  /** Without an id, resolves with the latest checkpoint. */
  checkpoint<Header>(namespace: string, id: string | undefined): Promise<Document<Header> | undefined> {
    return this.load(id === undefined ? latestKey(namespace) : checkpointPrefix(namespace) + id);
  }

  /** Yields checkpoints, newest first. */
  async *checkpoints<Header>({ namespace, id, before }: Selection): AsyncGenerator<Document<Header>> {
    const prefix = namespace === undefined ? INDEX : checkpointPrefix(namespace);
    const [end] = [before, id && `${id}\u0001`].sort();
    const range = { prefix, from: id && prefix + id, before: end && prefix + end, reverse: true };
    for await (const [, value] of this.entries(range, 1)) {
      const document = await this.load<Header>(value);
      if (document !== undefined) yield document;
    }
  }

  /** Yields the writes to a checkpoint, oldest first. A call that was retried may occur twice. */
  async *writes<Header>(namespace: string, id: string): AsyncGenerator<Document<Header>> {
    for await (const [, manifest] of this.entries({ prefix: writesPrefix(namespace, id) })) {
      const document = await this.load<Header>(manifest);
      if (document !== undefined) yield document;
    }
  }

  async erase(): Promise<void> {
    // A retry must not delete a checkpoint that another process has saved since.
    const requestId = await this.connection.call(
      async (system) => `${clientHost(system).wall()}-${clientHost(system).randomId()}`,
    );
    await this.ask((ask) => ask.erase(undefined, { requestId }));
  }

  /** The document becomes visible in one save, after all of its chunks. */
  private async put(to: Destination, { manifest, chunks }: SplitDocument): Promise<void> {
    let missing: string[] = [];
    do {
      const batch = missing.splice(0, BATCH_CHUNKS).map((hash) => [hash, chunks.get(hash) as Uint8Array] as const);
      if (missing.length > 0) await this.ask((ask) => ask.upload(batch));
      else missing = await this.ask((ask) => ask.commit({ to, manifest, chunks: batch }));
    } while (missing.length > 0);
  }

  /** Takes a manifest, or the key of an item that leads to one. The thread may have been deleted in the meantime. */
  async load<Header>(item: unknown): Promise<Document<Header> | undefined> {
    if (item === undefined) return undefined;
    if (typeof item === 'string') return await this.load((await this.ask((ask) => ask.get([item])))[0]);
    const { start, hashes } = item as Manifest;
    const chunks: unknown[] = [start];
    for (let at = 0; at < hashes.length; at += BATCH_CHUNKS)
      chunks.push(...(await this.ask((ask) => ask.get(hashes.slice(at, at + BATCH_CHUNKS).map(chunkKey)))));
    return chunks.includes(undefined) ? undefined : joinDocument(chunks as Uint8Array[]);
  }

  /** Pages grow from `firstLimit`, because many readers of a history want only its latest checkpoints. */
  async *entries(bounds: RangeOptions, firstLimit: number = PAGE_MAX): AsyncGenerator<[string, unknown]> {
    let range = { ...bounds, limit: firstLimit };
    for (;;) {
      const page = await this.ask((ask) => ask.range(range));
      const last = page.at(-1)?.[0];
      if (last === undefined) return;
      yield* page;
      range = { ...range, [range.reverse ? 'before' : 'after']: last, limit: Math.min(4 * range.limit, PAGE_MAX) };
    }
  }

  ask<T>(request: (ask: EntityAsk<ThreadProtocol>) => Promise<T>): Promise<T> {
    const definition = Checkpoints as EntityDefinition<ThreadProtocol>;
    return this.connection.call((system) => request(system.entity(definition, this.key).ask));
  }
}
