/** The workflows of the simulation. Their steps report to the run's observer, which stands for the outside world. */
import { currentProcess } from '@troupe/actors/host';
import { defineEntity, type EntityDefinition } from '@troupe/entity';
import { beginWorkflow, defineWorkflow, type StepContext, StepRejection, type Workflow } from '@troupe/workflow';
import type { Observer } from './observer.ts';

/** What happens to one order. */
export interface Plan {
  /** The duration of the parallel steps. */
  readonly delays: readonly [left: number, right: number];
  /** A flaky step fails once, a hanging one times out once, and a broken one fails in every attempt. */
  readonly trouble: 'none' | 'flaky' | 'hangs' | 'broken' | 'rejected';
  readonly hasChild: boolean;
  /** Where a SyntaxError parks the run, until the code is fixed. */
  readonly bug: 'none' | 'function' | 'step';
}

/** What the function has seen. Its last step gets the same values. */
export interface Receipt {
  readonly winner: string;
  readonly random: number;
  readonly approval: string;
  readonly slept: number;
}

export const SLEEP = 1_500;
const APPROVAL_TIMEOUT = 2_000;
const retry = { attempts: 3, backoff: { min: 50, max: 200 } };

/** The observer of each simulated process. */
export const observers: WeakMap<object, Observer> = new WeakMap();
export const observer = (): Observer => observers.get(currentProcess()?.launcher as object) as Observer;

/** Records an effect, and then takes `delay` ticks. */
async function perform({ ctx, key }: StepContext, name: string, value?: unknown, delay = 20): Promise<string> {
  observer().record(ctx.key, { name, key, value });
  await ctx.sleep(delay);
  return name;
}

const undo = (name: string) => ({ retry, compensate: (context: StepContext) => perform(context, `undo ${name}`) });

export const Parcel: Workflow<undefined, string> = defineWorkflow(import.meta, 'Parcel', (flow) =>
  flow.step('label', (context) => perform(context, 'label', undefined, 200), undo('label')),
);

export const Order: Workflow<Plan, Receipt> = defineWorkflow(
  import.meta,
  'Order',
  async (flow, plan: Plan) => {
    await flow.step('reserve', (context) => perform(context, 'reserve'), undo('reserve'));
    if (observer().isUpgraded && flow.version('audit') === 1)
      await flow.step('audit', (context) => perform(context, 'audit'));
    const parallel = ['left', 'right'].map((name, index) =>
      flow.step(name, (context) => perform(context, name, undefined, plan.delays[index]), undo(name)),
    );
    const [winner, random] = [await Promise.race(parallel), flow.random()];
    await Promise.all(parallel);
    const failIn = (part: Plan['bug']): void => {
      if (plan.bug === part && !observer().isFixed) throw new SyntaxError('a bug');
    };
    await flow.step('pick', (context) => perform(context, 'pick', { winner, random }).then(() => failIn('step')), {
      retry: { attempts: 1 },
    });
    failIn('function');
    const approval = await flow.waitFor<string>('approval', { timeout: APPROVAL_TIMEOUT }).catch(() => 'timed out');
    const before = flow.now();
    await Promise.all([flow.sleep(SLEEP), plan.hasChild && flow.child('parcel', Parcel, undefined)]);
    const receipt = { winner, random, approval, slept: flow.now() - before };
    const ship = async (context: StepContext): Promise<void> => {
      if (plan.trouble === 'rejected') throw new StepRejection('no courier');
      await perform(context, 'ship', receipt, plan.trouble === 'hangs' && context.attempt === 1 ? 60_000 : 20);
      if (plan.trouble === 'broken' || (plan.trouble === 'flaky' && context.attempt === 1))
        throw new Error('no answer');
    };
    await flow.step('ship', ship, { ...undo('ship'), timeout: 1_000 });
    return receipt;
  },
  { parkOnError: (error) => error instanceof SyntaxError },
);

interface CartProtocol {
  checkOut(order: { id: string; plan: Plan; fails: boolean }): void;
  ids(): string[];
}

/** Starts orders with its own change. */
export const Cart: EntityDefinition<CartProtocol> = defineEntity(import.meta, 'Cart', {
  init: () => ({ ids: [] as string[] }),
  idle: 1_000,
  on: {
    checkOut(state, { id, plan, fails }: Parameters<CartProtocol['checkOut']>[0], ctx): void {
      state.ids.push(id);
      beginWorkflow(ctx, Order, plan, { id });
      if (fails) throw new RangeError('rolled back');
    },
    ids: (state) => state.ids,
  },
});
