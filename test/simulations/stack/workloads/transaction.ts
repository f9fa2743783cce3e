/** Transactions that read and append to lists in two Raft groups. */
import * as transactions from '@troupe/commit/transactions';
import { backup, changeMembers } from '../administration.ts';
import { CallHistory } from '../call-history.ts';
import { idOf, keyFor, valueFor } from '../values.ts';
import { type Caller, defineWorkload, THREE } from '../workload.ts';
import { isStrictlySerializable, SEVERAL_KEYS, type Step } from './store-transactions.ts';

const GROUPS = 2;
const KEYS = 6;

type StoreCaller = Caller<transactions.TransactionalStore>;

export const transactionWorkload = defineWorkload({
  name: 'transaction',
  processes: THREE,
  hasAnySize: true,
  probe: ['transact', [['append', 'probe', 0]]],
  canJoin: true,
  start: (system, placement) => transactions.start(system, { ...placement, groups: GROUPS }),
  attach: (ctx) => transactions.attach(ctx, { groups: GROUPS }),
  operations: {
    backup,
    changeMembers,
    transact: ({ handle, options, settings }: StoreCaller, steps: readonly Step[]) =>
      handle.transaction(async (transaction) => {
        const done: Step[] = [];
        for (const step of steps) {
          const [f, key] = step;
          const list = (await transaction.get<string[]>(key)) ?? [];
          if (f === 'append') transaction.put(key, [...list, valueFor(step[2], settings)]);
          done.push(f === 'append' ? step : [f, key, list.map((value) => idOf(value, settings))]);
        }
        return done;
      }, options),
    status: async ({ handle, options }: StoreCaller, _: null) => (await handle.status(options)).size,
  },
  history: () => new CallHistory(),
  async operate(client, history) {
    if (client.choose('status', 30) === 29) return client.call('status', null);
    const steps = Array.from({ length: 1 + client.choose('steps', 3) }, (): Step => {
      const id = client.nextId();
      const key = keyFor(id, client.choose('key', KEYS));
      history.keys.add(key);
      return client.choose('append', 3) === 0 ? ['append', key, id] : ['r', key, null];
    });
    const result = await history.add(client.id, { f: 'txn', value: steps }, () => client.call('transact', steps));
    const written = new Set(steps.flatMap(([f, key]) => (f === 'append' ? [key] : [])));
    return result.type === 'ok' && written.size > 1 && client.reach(SEVERAL_KEYS);
  },
  async finish(client, history) {
    const keys = [...history.keys];
    for (let from = 0; from < keys.length; from += KEYS) {
      const steps = keys.slice(from, from + KEYS).map((key): Step => ['r', key, null]);
      await history.addFinal(client.id, { f: 'txn', value: steps }, () => client.until('transact', steps));
    }
  },
  promises: { 'transactions are strictly serializable': isStrictlySerializable },
  sometimes: [SEVERAL_KEYS],
});
