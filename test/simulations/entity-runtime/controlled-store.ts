/** A custom store that a workload can delay, hold, fail and inspect. It checks every save against the stored format. */
import type { EntityChange, EntityItem, EntityStore } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import { decodeRecord, decodeValue, type EntityRecord, partIdsOf, shardOfId, unpack } from '@troupe/entity/internal';
import { REQUESTED } from '../model/durable/part.ts';
import type { Run } from '../model/run.ts';

const METHODS = ['claim', 'epochs', 'load', 'save', 'due', 'keys'] as const;
const ITEM_METHODS = ['loadItems', 'listItems'] as const;
type Method = (typeof METHODS | typeof ITEM_METHODS)[number];

interface Row extends EntityRecord {
  readonly bytes: Uint8Array;
  readonly dueAt: number | undefined;
  readonly savedAt: number;
}

interface Clock {
  now(): number;
  sleep(delay: number): Promise<void>;
}

/** Returns the lowest format that can hold a record, which a rollback depends on. */
export function formatOf({ reminders, extras = {} }: EntityRecord): number {
  if (extras.itemVersions?.length) return 4;
  if (extras.outbox?.attached?.length) return 3;
  return Object.keys(extras).length > 0 || reminders.some((reminder) => reminder[7]) ? 2 : 1;
}

export class ControlledStore {
  /** The records of entities, by `type/key`. */
  readonly rows: Map<string, Row> = new Map();
  /** The parts of attachments, by key. */
  readonly parts: Map<string, Uint8Array> = new Map();
  /** Troupe's other records, as `type/key`. */
  readonly others: Set<string> = new Set();
  storeId: string | undefined = undefined;
  hasCollections = true;
  acceptsAnyType = true;
  /** The longest delay of a request, and of its answer. */
  latency = 0;
  saves = 0;
  /** Decides whether a call fails, before or after it has taken effect. */
  fault: ((method: Method) => 'before' | 'after' | undefined) | undefined = undefined;
  onSave: ((change: EntityChange) => void) | undefined = undefined;
  readonly #run: Run;
  readonly #clock: Clock;
  readonly #tables: Required<EntityStore>;
  readonly #held = new Map<Method, Promise<void>>();
  #connection = 0;

  constructor(run: Run, clock: Clock) {
    this.#run = run;
    this.#clock = clock;
    this.#tables = memoryStore(run.pick('first epoch', [0, 125, 2 ** 16 - 3, 2 ** 32 - 3])) as Required<EntityStore>;
  }

  connect(): EntityStore {
    const connection = this.#connection;
    const methods = [...METHODS, ...(this.hasCollections ? ITEM_METHODS : [])].map((method) => [
      method,
      (...args: unknown[]) => this.#call(connection, method, args),
    ]);
    const { acceptsAnyType, storeId } = this;
    return { ...Object.fromEntries(methods), acceptsAnyType, storeId, close: async () => {} };
  }

  /** The calls of the existing connections will never be answered. */
  disconnect(): void {
    this.#connection++;
  }

  /** Makes the calls of a method wait until the returned function is called. */
  hold(method: Method): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#held.set(method, promise);
    return () => resolve(void this.#held.delete(method));
  }

  failOnce(failing: Method, when: 'before' | 'after' = 'before', skipped = 0): void {
    let calls = 0;
    this.fault = (method) => (method === failing && calls++ === skipped ? when : undefined);
  }

  failRandomly(odds: number): void {
    const run = this.#run;
    this.fault = (method) =>
      /save|load|list/.test(method) && run.oneIn(odds, 'store fault')
        ? run.pick('when', ['before', 'after'])
        : undefined;
  }

  stateOf<S>(id: string): S | undefined {
    const state = this.rows.get(id)?.state;
    return state?.length ? (decodeValue(state, () => ({})) as S) : undefined;
  }

  items(type: string, key: string): Promise<readonly EntityItem[]> {
    return this.#tables.listItems({ type, key, limit: Infinity, bytes: Infinity });
  }

  /** Replaces a record as another release, a restore or a failover would. */
  async overwrite(type: string, key: string, record: Uint8Array | undefined): Promise<void> {
    const shard = shardOfId(`${type}/${key}`);
    const [epoch = 0] = await this.#tables.epochs([shard]);
    await this.#tables.save([{ type, key, shard, epoch, record, dueAt: undefined }]);
  }

  async #call(connection: number, method: Method, args: unknown[]): Promise<unknown> {
    const travel = async (): Promise<void> => {
      if (this.latency > 0) await this.#clock.sleep(this.#run.choose('store latency', this.latency + 1));
      if (connection !== this.#connection) await new Promise(() => {});
    };
    await this.#held.get(method);
    await travel();
    const fault = this.fault?.(method);
    if (fault === 'before') throw new Error(REQUESTED);
    const result = await Reflect.apply(this.#tables[method], undefined, args);
    if (method === 'save')
      for (const [index, change] of (args[0] as EntityChange[]).entries())
        if (!result.includes(index)) this.#note(change);
    await travel();
    if (fault === 'after') throw new Error(REQUESTED);
    return result;
  }

  #note(change: EntityChange): void {
    const { type, key, record, dueAt } = change;
    const id = `${type}/${key}`;
    this.saves++;
    this.#run.expect('a type that the store does not take', type.includes('#') && !this.acceptsAnyType, false);
    if (type.endsWith('#attachment')) {
      if (record === undefined) this.parts.delete(key);
      else this.parts.set(key, record);
    } else if (type.includes('#')) this.others[record ? 'add' : 'delete'](id);
    else if (record === undefined) this.rows.delete(id);
    else {
      const row = { ...decodeRecord(type, record), bytes: record, dueAt, savedAt: this.#clock.now() };
      // An entity that cannot be activated is postponed with its old record.
      if (Buffer.compare(record, this.rows.get(id)?.bytes ?? Buffer.of()) !== 0) this.#checkRecord(change, row);
      this.rows.set(id, row);
    }
    this.#checkAttachments();
    this.onSave?.(change);
  }

  #checkRecord({ expected, epoch }: EntityChange, row: Row): void {
    const { inbox, outbox, attachments, archive, setAside, expiresAt } = row.extras ?? {};
    const [format, , , , , , , revision] = unpack(row.bytes) as number[][];
    const hasWork = row.reminders.length > 0 || (inbox ?? outbox ?? attachments) !== undefined;
    this.#run.expect(
      'a saved record',
      {
        format,
        revision: revision?.[0],
        isCompared: expected !== undefined,
        isDue: row.dueAt !== undefined,
        hasState: row.state.length > 0,
        hasEmptyField: [inbox?.length, attachments?.length, archive?.length, setAside?.count].includes(0),
      },
      {
        format: formatOf(row),
        revision: expected?.length ? epoch : undefined,
        isCompared: true,
        isDue: hasWork || (expiresAt !== undefined && setAside === undefined),
        hasState: expiresAt === undefined,
        hasEmptyField: false,
      },
    );
  }

  /** After a crash at any moment, every part must be found, either to be read or to be deleted. */
  #checkAttachments(): void {
    const [listed, missing] = [new Set<string>(), [] as string[]];
    for (const [owner, { extras = {} }] of this.rows) {
      if (extras.attachments === undefined) continue;
      const idOf = partIdsOf(owner);
      const used = [...(extras.archive ?? []), ...(extras.outbox?.attached ?? [])].map(([id]) => id);
      for (const [id, count] of extras.attachments)
        for (let index = 0; index < count; index++) {
          const { key } = idOf(id, index);
          listed.add(key);
          if (used.includes(id) && !this.parts.has(key)) missing.push(key);
        }
    }
    const orphans = [...this.parts.keys()].filter((key) => !listed.has(key));
    this.#run.expect('the missing and the orphaned parts of attachments', [missing, orphans], [[], []]);
  }
}
