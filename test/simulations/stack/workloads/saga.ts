/** Sagas with a replicated log. Their participant's records are compared with the outcomes that clients saw. */
import { isTroupeError } from '@troupe/protocol';
import * as raft from '@troupe/raft/service';
import * as saga from '@troupe/saga/service';
import { backup, changeMembers } from '../administration.ts';
import { valueFor } from '../values.ts';
import { type Caller, defineWorkload, type Result, THREE } from '../workload.ts';
import {
  type Account,
  Checkout,
  Courier,
  Ledger,
  type Order,
  SlowStopper,
  STEPS,
  STOPPING,
} from './saga-definitions.ts';
import { interruptions } from './saga-interruptions.ts';

type SagaCaller = Caller<saga.SagaHandle<Order, object>>;
type Start = readonly [id: number, order: Omit<Order, 'note'>];

/** The status of a saga, and its results as `step=result`. */
interface Summary {
  readonly id: string;
  readonly status: saga.SagaStatus;
  readonly results: readonly string[];
  /** The code of the failure that began the compensation, or null if it has not begun. */
  readonly failure: string | null;
}

class SagaHistory {
  readonly starts = new Map<string, Result<unknown>['type']>();
  /** The outcomes that `run` and `wait` have returned. */
  readonly outcomes: Summary[] = [];
  /** Whether each answered cancellation was in time. */
  readonly cancels: (readonly [id: string, isAccepted: boolean])[] = [];
  isPlanned = false;
  final: readonly Summary[] = [];
  accounts: Readonly<Record<string, Account>> = {};
  interrupted: readonly string[] = [];
}

function summaryOf({ id, status, results, failure }: saga.SagaInfo<Order, object>): Summary {
  const listed = Object.entries(results).map(([step, result]) => `${step}=${result}`);
  return { id, status, results: listed, failure: failure && (failure.code ?? '') };
}

const isFinished = ({ status }: Summary): boolean => status === 'completed' || status === 'compensated';

const STOP_IN_BACKOFF = 'an orchestrator stops gracefully while a saga waits in backoff';

export const sagaWorkload = defineWorkload({
  name: 'saga',
  processes: THREE,
  hasAnySize: true,
  probe: ['get', 'probe'],
  canJoin: true,
  canBeLocal: true,
  hasResource: true,
  async start(system, placement): Promise<SagaCaller['handle']> {
    const { restore: _restore, ...storage } = placement.storage;
    const members = placement.processes === undefined ? { nodes: ['main'] } : placement;
    await raft.start(system, { machine: Ledger, ...members, storage: { ...storage, directory: 'data/ledger' } });
    await system.spawn(SlowStopper, undefined, { node: 'main' });
    const env = await system.spawn(Courier, undefined, { node: 'main' });
    return await saga.start(system, { saga: Checkout, env, ...placement, lease: 1_000 });
  },
  attach: (ctx) => saga.attach(ctx, { saga: Checkout }),
  operations: {
    backup,
    changeMembers,
    run: async ({ handle, options, settings }: SagaCaller, [id, order]: Start) =>
      summaryOf(await handle.run({ ...order, note: valueFor(id, settings) }, { ...options, id: String(id) })),
    begin: async ({ handle, options, settings }: SagaCaller, [id, order]: Start) =>
      void (await handle.begin({ ...order, note: valueFor(id, settings) }, { ...options, id: String(id) })),
    get: async ({ handle, options }: SagaCaller, id: string) => (await handle.get(id, options))?.status ?? null,
    wait: async ({ handle, options }: SagaCaller, id: string) => summaryOf(await handle.wait(id, options)),
    /** Returns the process of the active orchestrator if a saga waits in backoff there. Without a cluster, it is `a`. */
    async waitingIn({ handle, options }: SagaCaller, id: string) {
      const isWaiting = (await handle.get(id, options))?.steps.some(({ retryAt }) => retryAt !== undefined);
      return isWaiting ? ((await handle.metrics(options)).process ?? 'a') : undefined;
    },
    cancel: ({ handle, options }: SagaCaller, id: string) =>
      handle.cancel(id, options).then(
        () => true,
        (error: unknown) => (isTroupeError(error, 'TROUPE_SAGA_COMPLETED') ? false : Promise.reject(error)),
      ),
    status: async ({ handle, options }: SagaCaller, _: null) => void (await handle.status(options)),
    metrics: async ({ handle, options }: SagaCaller, _: null) => (await handle.metrics(options)).epoch,
    /** Lists all sagas, and retries the parked ones. */
    async sweep({ handle, options }: SagaCaller, _: null) {
      const all = (await handle.list({ ...options, limit: 1_000 })).map(summaryOf);
      for (const { id, status } of all) if (status === 'failed') await handle.retry(id, options);
      return all;
    },
    accounts: async ({ owner, options }: SagaCaller, _: null) => ({
      interrupted: [...interruptions()],
      accounts: await (await raft.attach(owner, { machine: Ledger })).read(null, options),
    }),
  },
  history: () => new SagaHistory(),
  async operate(client, history) {
    const choice = client.choose('operation', 16);
    const begun = [...history.starts].flatMap(([id, type]) => (type === 'ok' ? [id] : []));
    if (choice === 15) return client.call(client.pick('inspection', ['status', 'metrics']), null);
    if (choice > 3 && begun.length > 0) {
      const id = client.pick('saga', begun.slice(-8));
      if (choice === 14) {
        const result = await client.call('cancel', id);
        return result.type === 'ok' && history.cancels.push([id, result.value]);
      }
      if (choice > 6) return client.call('get', id);
      const result = await client.call('wait', id);
      return result.type === 'ok' && history.outcomes.push(result.value);
    }
    const step = [null, null, null, ...STEPS][client.choose('failing step', 7)] ?? null;
    const failure = step === null ? null : { step, isRejection: client.choose('rejection', 2) === 0 };
    const id = client.nextId();
    const order = { failure, parks: client.choose('parks', 4) === 3, isSlow: client.choose('slow', 3) === 2 };
    const result = await client.call(choice % 2 === 0 ? 'run' : 'begin', [id, order]);
    history.starts.set(String(id), result.type);
    return result.type === 'ok' && result.value !== undefined && history.outcomes.push(result.value);
  },
  async finish(client, history) {
    history.isPlanned = client.isPlanned;
    // When the orchestrator stops, one saga is in its last attempt and another waits in backoff.
    let process: string | undefined;
    for (const pause of client.choose('deploy', 2) === 1 ? [700, 300] : []) {
      const id = client.nextId();
      await client.until('begin', [id, { failure: null, parks: false, isSlow: true }]);
      await client.sleep(pause);
      const waiting = await client.call('waitingIn', String(id));
      process = waiting.type === 'ok' ? waiting.value : undefined;
    }
    if (process !== undefined) {
      client.reach(STOP_IN_BACKOFF);
      await client.restart(process);
    }
    // A call with an unknown outcome can still start a saga, so the list must not change while the accounts are read.
    const sweep = () => client.until('sweep', null, (all) => all.every(isFinished));
    do {
      history.final = await sweep();
      Object.assign(history, await client.until('accounts', null));
    } while ((await sweep()).length !== history.final.length);
    for (const { status } of history.final) client.reach(`a saga is ${status}`);
    if (history.final.some(({ failure }) => failure === 'TROUPE_SAGA_CANCELLED')) client.reach('a saga is cancelled');
    if (Object.values(history.accounts).some(({ wasParked }) => wasParked)) client.reach('a parked saga is retried');
  },
  promises: {
    'a saga completes or is fully compensated': ({ final, accounts }) => {
      for (const id of new Set([...final.map((each) => each.id), ...Object.keys(accounts)])) {
        const status = final.find((each) => each.id === id)?.status;
        const { applied = [], compensations = 0 } = accounts[id] ?? {};
        const isRight =
          status === 'completed'
            ? applied.length === STEPS.length && compensations === 0
            : status === 'compensated' && applied.length === 0;
        if (!isRight) return `saga ${id} is ${status ?? 'not in the log'}, with ${JSON.stringify(accounts[id])}`;
      }
      return true;
    },
    // The exception is an attempt in flight when its orchestrator stops: it is aborted, and the successor repeats it.
    'no step runs twice during planned events': ({ isPlanned, accounts, interrupted }) => {
      const count = (list: readonly string[], item: string) => list.filter((each) => each === item).length;
      const wrong = Object.entries(accounts).find(([id, { attempts }]) =>
        attempts.some((attempt) => count(attempts, attempt) > 1 + count(interrupted, `${id}/${attempt}`)),
      );
      return !isPlanned || wrong === undefined || `saga ${wrong[0]} has run ${wrong[1].attempts}`;
    },
    // The attempt that uses the courier is its step's last, so counting it would undo the saga.
    'a graceful stop uses no attempt': ({ final }) => {
      const undone = final.find(({ failure }) => failure === STOPPING);
      return undone === undefined || `saga ${undone.id} was compensated because its process stopped`;
    },
    'a saga completes if, and only if, its cancellation is too late': ({ cancels, final }) => {
      const isCompleted = (id: string) => final.find((each) => each.id === id)?.status === 'completed';
      const wrong = cancels.find(([id, isAccepted]) => isAccepted === isCompleted(id));
      return wrong === undefined || `the cancellation of saga ${wrong[0]} was ${wrong[1] ? 'accepted' : 'rejected'}`;
    },
    'only one orchestrator advances a saga': ({ final, accounts }) => {
      const wrong = final.find(({ id, results }) => accounts[id]?.seen.some((seen) => !results.includes(seen)));
      return wrong === undefined || `the log has ${JSON.stringify(wrong)}, but steps saw ${accounts[wrong.id]?.seen}`;
    },
    'an acknowledged start or outcome is final': ({ starts, outcomes, final }) => {
      const statusOf = (id: string) => final.find((each) => each.id === id)?.status;
      for (const [id, type] of starts)
        if (type !== 'info' && (type === 'ok') !== (statusOf(id) !== undefined))
          return `the start of saga ${id} was '${type}', and the saga is ${statusOf(id) ?? 'not in the log'}`;
      // A parked action, which has no failure, may still complete.
      const changed = outcomes.find(({ id, status, failure }) =>
        status === 'failed' ? failure !== null && statusOf(id) !== 'compensated' : statusOf(id) !== status,
      );
      return changed === undefined || `saga ${changed.id} was ${changed.status}, and is ${statusOf(changed.id)}`;
    },
  },
  sometimes: [
    'a saga is completed',
    'a saga is compensated',
    'a parked saga is retried',
    'a saga is cancelled',
    STOP_IN_BACKOFF,
  ],
});
