/** The saga of the saga workload, and its participant: a Raft machine that records what each step did. */
import { defineActor, type RefOf } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import * as raft from '@troupe/raft/service';
import * as saga from '@troupe/saga/service';
import { clientHost } from '@troupe/service-kit';
import { watchInterruption } from './saga-interruptions.ts';

/** The steps of an order. `pay` and `pack` run in parallel. */
export const STEPS = ['reserve', 'pay', 'pack', 'ship'] as const;

/** The input of a saga. */
export interface Order {
  /** The step that fails, and whether it does so by a rejection, or by an error after it has taken effect. */
  readonly failure: { readonly step: string; readonly isRejection: boolean } | null;
  /** Whether the first compensation of `reserve` is rejected, which parks it. */
  readonly parks: boolean;
  /** Whether `ship` fails once, waits in backoff, and then uses an actor of its process for a while. */
  readonly isSlow: boolean;
  readonly note: string;
}

/** What the participant knows about one saga. */
export interface Account {
  /** The steps that are in effect. */
  applied: string[];
  /** The results of earlier steps that any attempt has received, as `step=result`. */
  seen: string[];
  /** The attempts of actions that have reached the participant, as `step#attempt`. */
  attempts: string[];
  compensations: number;
  wasParked: boolean;
}

interface Command {
  readonly kind: 'apply' | 'undo' | 'park';
  readonly id: string;
  readonly step: string;
  readonly key: string;
  /** Null if the action is going to fail. A failure during a graceful stop does not count, so it is repeated. */
  readonly attempt: number | null;
  readonly seen: readonly string[];
}

interface State {
  readonly barrier: saga.Barrier<true>;
  readonly accounts: Record<string, Account>;
}

const ledger: raft.StateMachine<State, Command, null, boolean, State['accounts']> = {
  version: '1',
  create: () => ({ barrier: new Map(), accounts: {} }),
  apply({ barrier, accounts }, { kind, id, step, key, attempt, seen }, { time }) {
    accounts[id] ??= { applied: [], seen: [], attempts: [], compensations: 0, wasParked: false };
    const account = accounts[id];
    account.seen = [...new Set([...account.seen, ...seen])];
    if (kind === 'apply' && attempt !== null) account.attempts.push(`${step}#${attempt}`);
    if (kind === 'apply')
      return saga.applyOnce(barrier, key, time, () => account.applied.push(step) > 0 || true) ?? false;
    account.compensations++;
    if (kind === 'park' && !account.wasParked) {
      account.wasParked = true;
      return false;
    }
    saga.compensateOnce(barrier, key, time, () => account.applied.splice(account.applied.indexOf(step), 1));
    return true;
  },
  query: ({ accounts }) => accounts,
  snapshot: (state) => raft.plainToBytes(state),
  restore: (bytes) => raft.plainFromBytes(bytes) as State,
};

export const Ledger = raft.defineRaft(import.meta, 'Ledger', ledger);

/** The code of a step's error that only a graceful stop of its own process causes. */
export const STOPPING = 'STOPPING';

/** A participant in the orchestrator's process. A graceful stop ends it before the orchestrator. */
export const Courier = defineActor(import.meta, 'Courier', { init: () => ({}), on: { ping() {} } });

/** Takes time to stop, after the courier and before the orchestrator. */
export const SlowStopper = defineActor(import.meta, 'SlowStopper', {
  init: () => ({}),
  hooks: { stopped: (_state, _reason, ctx) => clientHost(ctx).sleep(150) },
  on: { ping() {} },
});

type Attempt = saga.StepContext<Order, RefOf<typeof Courier>, object>;

async function waitForCourier({ attempt, env, ctx }: Attempt): Promise<void> {
  if (attempt === 1) throw new Error('no courier yet');
  for (let round = 0; round < 8; round++) {
    await env.ask.ping().catch((error: unknown) => {
      throw isTroupeError(error, 'TROUPE_DEAD_REF') ? Object.assign(new Error('stopping'), { code: STOPPING }) : error;
    });
    await ctx.sleep(60);
  }
}

async function send(kind: Command['kind'], step: string, context: Attempt): Promise<boolean> {
  const { ctx, id, key, data, results, signal } = context;
  const attempt = data.failure?.step === step ? null : context.attempt;
  const seen = Object.entries(results).map(([name, result]) => `${name}=${result}`);
  return await (await raft.attach(ctx, { machine: Ledger })).propose(
    { kind, id, step, key, attempt, seen },
    { signal },
  );
}

/** An action returns a different result in each epoch, so two orchestrators that both advance a saga disagree. */
function stepOf(step: string) {
  return {
    timeout: 1_000,
    retry: { attempts: 2, backoff: { min: step === 'ship' ? 800 : 20, max: 800 } },
    compensationRetry: { attempts: Infinity, backoff: { min: 20, max: 500 } },
    async action(attempt: Attempt): Promise<string> {
      const { failure } = attempt.data;
      if (step === 'ship' && attempt.data.isSlow) await waitForCourier(attempt);
      if (failure?.step === step && failure.isRejection) throw new saga.StepRejection('rejected');
      watchInterruption(`${attempt.id}/${step}#${attempt.attempt}`, attempt.signal);
      if (!(await send('apply', step, attempt))) throw new saga.StepRejection('already compensated');
      if (failure?.step === step) throw new Error('failed after taking effect');
      return `${attempt.epoch}.${attempt.attempt}`;
    },
    async compensate(attempt: Attempt): Promise<void> {
      const kind = attempt.data.parks && step === 'reserve' ? 'park' : 'undo';
      if (!(await send(kind, step, attempt))) throw new saga.StepRejection('parked');
    },
  };
}

export const Checkout = saga.defineSaga(
  import.meta,
  'Checkout',
  saga
    .steps<Order, RefOf<typeof Courier>>()
    .step('reserve', stepOf('reserve'))
    .step('pay', stepOf('pay'))
    .parallel('pack', stepOf('pack'))
    .step('ship', stepOf('ship')),
);
