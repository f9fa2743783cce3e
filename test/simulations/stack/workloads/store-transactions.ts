/** Transactions of the key-value store that read and append to lists, and the watches that must see them whole. */
import { checkListAppend, transactionsOf } from '@troupe/check';
import type { KeyValueEntry, KeyValueOperation, KeyValueStore } from '@troupe/raft/service';
import { CallHistory } from '../call-history.ts';
import { keyFor } from '../values.ts';
import type { Caller, Client } from '../workload.ts';

type StoreCaller = Caller<{ readonly store: Pick<KeyValueStore, 'transaction' | 'watchBatches'> }>;
export type Step = readonly [f: 'append', key: string, id: number] | readonly [f: 'r', key: string, ids: unknown];

const KEYS = 4;
const ATTEMPTS = 3;
const WATCHED_BATCHES = 4;

export const SEVERAL_KEYS = 'a transaction writes several keys';

const listIn = (entry: unknown) => ((entry as KeyValueEntry | null)?.value ?? []) as number[];

export const transactionOperations = {
  /** Guesses that the lists are empty, and learns them from each attempt that fails. Returns null if all fail. */
  async transact({ handle: { store }, options }: StoreCaller, steps: readonly Step[]) {
    const appended = steps.flatMap(([f, key]) => (f === 'append' ? [key] : []));
    let entries: readonly (KeyValueEntry | null)[] = [];
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const known = new Map(entries.map((entry) => [entry?.key, entry]));
      const outcome = await store.transaction(
        {
          conditions: appended.map((key) => ({ key, revision: known.get(key)?.revision ?? 0 })),
          success: steps.map(
            ([f, key, id]): KeyValueOperation =>
              f === 'append' ? { kind: 'put', key, value: [...listIn(known.get(key)), id] } : { kind: 'get', key },
          ),
          failure: appended.map((key) => ({ kind: 'get', key }) as const),
        },
        options,
      );
      if (!outcome.succeeded) {
        entries = outcome.results;
        continue;
      }
      const { results } = outcome;
      return {
        steps: steps.map((step, at): Step => (step[0] === 'append' ? step : ['r', step[1], listIn(results[at])])),
        revisions: results.filter((result) => typeof result === 'number'),
      };
    }
    return null;
  },
  /** Returns the revisions of each batch. */
  async watchBatches({ handle, options }: StoreCaller, after: number) {
    const batches: number[][] = [];
    for await (const changes of handle.store.watchBatches({ after, signal: options.signal }))
      if (batches.push(changes.map(({ revision }) => revision)) === WATCHED_BATCHES) break;
    return batches;
  },
};

/** What the clients of a store have seen of its transactions. */
export class TransactionHistory extends CallHistory {
  /** The revisions of each transaction that has written several keys. */
  readonly commits: number[][] = [];
  readonly watches: { readonly after: number; readonly batches: readonly number[][] }[] = [];
}

type StoreClient = Client<typeof transactionOperations>;

/** Runs one random transaction, or watches a recent one. */
export async function operateTransactions(client: StoreClient, history: TransactionHistory): Promise<void> {
  const recent = history.commits.at(-1)?.[0];
  if (recent !== undefined && client.choose('watch batches', 8) === 7) {
    const after = Math.max(0, recent - 2);
    const result = await client.call('watchBatches', after);
    if (result.type === 'ok') history.watches.push({ after, batches: result.value });
    return;
  }
  const appended = new Set<string>();
  const steps = Array.from({ length: 2 + client.choose('steps', 3) }, (): Step => {
    const id = client.nextId();
    const key = `lists/${keyFor(id, client.choose('list', KEYS))}`;
    history.keys.add(key);
    if (appended.has(key) || client.choose('read', 3) === 2) return ['r', key, null];
    appended.add(key);
    return ['append', key, id];
  });
  await history.add(client.id, { f: 'txn', value: steps }, async () => {
    const result = await client.call('transact', steps);
    if (result.type !== 'ok') return result;
    if (result.value === null) return { type: 'fail', code: 'conflict', message: 'The conditions did not hold.' };
    if (appended.size > 1) {
      history.commits.push(result.value.revisions);
      client.reach(SEVERAL_KEYS);
    }
    return { type: 'ok', value: result.value.steps };
  });
}

/** Reads every list. */
export async function finishTransactions(client: StoreClient, history: TransactionHistory): Promise<void> {
  const keys = [...history.keys];
  for (let from = 0; from < keys.length; from += 4 * KEYS) {
    const steps = keys.slice(from, from + 4 * KEYS).map((key): Step => ['r', key, null]);
    const read = async () => (await client.until('transact', steps))?.steps;
    await history.addFinal(client.id, { f: 'txn', value: steps }, read);
  }
}

export function isStrictlySerializable(history: CallHistory): true | string {
  const { verdict, anomalies } = checkListAppend(transactionsOf(history.history()), { level: 'strict-serializable' });
  return verdict === 'ok' || `${verdict}: ${anomalies[0]?.name}: ${anomalies[0]?.explanation}`;
}

export function areBatchesWhole({ commits, watches }: TransactionHistory): true | string {
  const commitOf = new Map(commits.flatMap((revisions) => revisions.map((revision) => [revision, revisions])));
  for (const { after, batches } of watches)
    for (const batch of batches)
      for (const revision of batch) {
        const expected = commitOf.get(revision)?.filter((each) => each > after) ?? batch;
        if (`${expected}` !== `${batch}`) return `a transaction made ${expected}, and a watch yielded ${batch}`;
      }
  return true;
}
