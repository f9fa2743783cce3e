/** What the Raft, Paxos and PBFT workloads share: the key-value store, which is linearizable and can be watched. */
import { keyValue } from '@troupe/check';
import type { KeyValueStore } from '@troupe/raft/service';
import { backup, type Durable } from '../administration.ts';
import { CallHistory } from '../call-history.ts';
import { onlineBackupOperations } from '../online-backup.ts';
import { idOf, keyFor, valueFor } from '../values.ts';
import type { Caller, Client } from '../workload.ts';
import {
  areBatchesWhole,
  finishTransactions,
  isStrictlySerializable,
  operateTransactions,
  SEVERAL_KEYS,
  TransactionHistory,
  transactionOperations,
} from './store-transactions.ts';

type StoreCaller = Caller<{
  readonly store: Omit<KeyValueStore, 'handle'>;
  readonly group: Durable & { status(options: { timeout: number }): Promise<ReadonlyMap<string, unknown>> };
}>;
type Change = readonly [revision: number, key: string, id: number | null];

const WATCHED_CHANGES = 8;
const LEASE = 500;

const backUpGroup = (caller: StoreCaller, file: string) => backup({ ...caller, handle: caller.handle.group }, file);

/** The operations on a store. */
const storeOperations = {
  ...transactionOperations,
  backup: backUpGroup,
  ...onlineBackupOperations(backUpGroup, {
    write: ({ handle, options }, key, value) => handle.store.put(key, String(value), options),
    read: async ({ handle, options }, key) => Number((await handle.store.get(key, options))?.value ?? 0),
  }),
  put: ({ handle, options, settings }: StoreCaller, [key, id]: [string, number]) =>
    handle.store.put(key, valueFor(id, settings), options),
  get: async ({ handle, options, settings }: StoreCaller, key: string) =>
    idOf((await handle.store.get(key, options))?.value, settings),
  range: async ({ handle, options, settings }: StoreCaller, key: string) =>
    idOf((await handle.store.range({ prefix: key }, options)).entries[0]?.value, settings),
  delete: ({ handle, options }: StoreCaller, key: string) => handle.store.delete(key, options),
  deleteRange: ({ handle, options }: StoreCaller, key: string) => handle.store.deleteRange({ prefix: key }, options),
  async cas({ handle, options, settings }: StoreCaller, [key, from, to]: [string, number | null, number]) {
    const expected = from === null ? { revision: 0 } : { value: valueFor(from, settings) };
    return (await handle.store.compareAndSet(key, expected, valueFor(to, settings), options)).revision !== null;
  },
  async watch({ handle, options, settings }: StoreCaller, after: number) {
    const changes: Change[] = [];
    for await (const change of handle.store.watch({ after, signal: options.signal })) {
      changes.push([change.revision, change.key, change.kind === 'put' ? idOf(change.value, settings) : null]);
      if (changes.length === WATCHED_CHANGES) break;
    }
    return changes;
  },
  async lease({ handle: { store }, options }: StoreCaller, id: number) {
    const lease = await store.grantLease(LEASE, options);
    await store.put(`leased/${id}`, String(id), { ...options, lease });
    await (id % 2 === 0 ? store.renewLease(lease, options) : store.revokeLease(lease, options));
  },
  /** Returns whether the key of a held lease was deleted before its signal had aborted. */
  async holdLease({ handle: { store }, options, sleep }: StoreCaller, id: number) {
    const key = `leased/${id}`;
    await using lease = await store.holdLease(LEASE, options);
    await store.put(key, String(id), { ...options, lease: lease.id });
    await sleep(LEASE + 100);
    return (await store.get(key, options)) === null && !lease.signal.aborted;
  },
  leased: async ({ handle, options }: StoreCaller, _: null) =>
    (await handle.store.range({ prefix: 'leased/' }, options)).entries.length,
  /** Returns for each listed member whether it answers. */
  status: async ({ handle, options }: StoreCaller, _: null) =>
    [...(await handle.group.status(options)).values()].map((status) => !(status instanceof Error)),
};

/** What the clients of a store have seen. */
export class StoreHistory extends CallHistory {
  /** The changes that puts and watches have reported. */
  readonly changes: Change[] = [];
  readonly watches: { readonly after: number; readonly revisions: readonly number[] }[] = [];
  /** The id that was last written to each key, as a guess for compare-and-set. */
  readonly latest = new Map<string, number>();
  readonly transactions = new TransactionHistory();
  revision = 0;
  losesLeaseUnnoticed = false;
  omitsMember = false;
}

type StoreClient = Client<typeof storeOperations>;

/** Performs one random operation on a store. */
export async function operateStore(client: StoreClient, history: StoreHistory): Promise<unknown> {
  const id = client.nextId();
  const key = keyFor(id, client.choose('key', 2));
  const choice = client.choose('operation', 54);
  if (choice > 40) return await operateTransactions(client, history.transactions);
  if (choice === 40) {
    const result = await client.call('holdLease', id);
    if (result.type === 'ok' && result.value) history.losesLeaseUnnoticed = true;
    return;
  }
  if (choice < 14) {
    const result = await history.add(client.id, { f: 'put', key, value: id }, () => client.call('put', [key, id]));
    if (result.type !== 'ok') return;
    history.latest.set(key, id);
    history.changes.push([result.value, key, id]);
    history.revision = Math.max(history.revision, result.value);
    return;
  }
  if (choice < 28)
    return history.add(client.id, { f: 'get', key }, () => client.call(choice < 26 ? 'get' : 'range', key));
  if (choice < 34) {
    const from = history.latest.get(key) ?? null;
    return history.add(client.id, { f: 'cas', key, value: [from, id] }, () => client.call('cas', [key, from, id]));
  }
  if (choice < 36)
    return history.add(client.id, { f: 'delete', key }, () =>
      client.call(choice === 34 ? 'delete' : 'deleteRange', key),
    );
  if (choice === 36) return client.call('lease', id);
  if (choice === 37) {
    const result = await client.call('status', null);
    const members = client.processes.length - (client.replaced === undefined ? 0 : 1);
    if (result.type === 'ok' && result.value.length < members) history.omitsMember = true;
    return;
  }
  const after = Math.max(0, history.revision - WATCHED_CHANGES + 2);
  const result = await client.call('watch', after);
  if (result.type !== 'ok') return;
  history.changes.push(...result.value);
  history.watches.push({ after, revisions: result.value.map(([revision]) => revision) });
  if (result.value.length === WATCHED_CHANGES) client.reach('a watch reports changes');
  return;
}

/** Reads every key, and waits until all leases have expired and all members answer. */
export async function finishStore(client: StoreClient, history: StoreHistory): Promise<void> {
  await client.until('put', ['last', client.nextId()]);
  for (const key of history.keys) await history.addFinal(client.id, { f: 'get', key }, () => client.until('get', key));
  await finishTransactions(client, history.transactions);
  await client.until('leased', null, (count) => count === 0);
  await client.until('status', null, (answers) => answers.filter(Boolean).length === client.processes.length);
  client.reach('a history is checked');
}

/** The promises of a store. */
const storePromises = {
  'the store is linearizable': (history: StoreHistory) => history.isLinearizable(keyValue()),
  'transactions are strictly serializable': ({ transactions }: StoreHistory) => isStrictlySerializable(transactions),
  'a watch yields the changes of a transaction together': ({ transactions }: StoreHistory) =>
    areBatchesWhole(transactions),
  'the signal of a lease aborts before its keys are deleted': ({ losesLeaseUnnoticed }: StoreHistory): true | string =>
    !losesLeaseUnnoticed || 'a key was deleted first',
  'status() reports on each member': ({ omitsMember }: StoreHistory): true | string =>
    !omitsMember || 'a member was missing',
  'each revision is one change': ({ changes }: StoreHistory): true | string => {
    const seen = new Map<number, string>();
    for (const [revision, key, id] of changes) {
      const change = `${key} = ${id}`;
      if ((seen.get(revision) ?? change) !== change) return `${revision} is both ${seen.get(revision)} and ${change}`;
      seen.set(revision, change);
    }
    return true;
  },
  'a watch yields every change once and in order': ({ watches }: StoreHistory): true | string => {
    const wrong = watches.find(({ after, revisions }) => revisions.some((each, index) => each !== after + index + 1));
    return wrong === undefined || `a watch after ${wrong.after} yielded ${wrong.revisions.join(', ')}`;
  },
};

/** The common parts of the workloads. The seeds of every store reach the `sometimes` conditions. */
export const storeWorkload = {
  probe: ['put', ['probe', 0]] as const,
  operations: storeOperations,
  history: () => new StoreHistory(),
  operate: operateStore,
  finish: finishStore,
  promises: storePromises,
  sometimes: ['a history is checked', SEVERAL_KEYS],
};
