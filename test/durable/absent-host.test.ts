/** Work that calls an entity whose only host is absent, in simulated processes. All times are virtual. */

import { memoryStore } from '@troupe/entity/extension';
import type { StepContext } from '@troupe/workflow';
import { createSystem, type System } from 'troupe';
import * as durable from 'troupe/durable';
import { defineEntity, type EntityContext } from 'troupe/entity';
import { nats } from 'troupe/nats';
import { type DeliveredMessage, defineQueue } from 'troupe/queue';
import type { ProcessWorld } from 'troupe/sim';
import { defineWorkflow } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { replicas, simulateProcesses } from '../simulate.ts';

const ABSENCE = 20_000;
const ONCE = { retry: { attempts: 1 } };

const Price = defineEntity(import.meta, 'Price', { init: () => ({}), on: { get: () => 5 } });
const Audit = defineQueue<string>(import.meta, 'Audit');

type Caller = Pick<EntityContext, 'entity'>;
const price = (ctx: Caller): Promise<number> => ctx.entity(Price, 'tea').ask.get();
const optionalPrice = (ctx: Caller): Promise<number> =>
  ctx
    .entity(Price, 'tea')
    .ask.get(undefined, { timeout: 1_000 })
    .catch(() => 0);
const never = (): Promise<never> => new Promise(() => {});

function defineCart(name: string, options: { timeout?: number }) {
  return defineEntity(import.meta, name, {
    init: () => ({ cents: 0, attempt: 0 }),
    ...options,
    readOnly: ['total'],
    on: {
      async add(state, _none: undefined, ctx): Promise<void> {
        state.cents += await price(ctx);
        state.attempt = ctx.reminder?.attempt ?? 1;
      },
      addLater: (_state, _none: undefined, ctx): void => ctx.remind('add', 0),
      quote: (_state, _none: undefined, ctx) => price(ctx),
      estimate: (_state, _none: undefined, ctx) => optionalPrice(ctx),
      estimateAndHang: (_state, _none: undefined, ctx) => optionalPrice(ctx).then(() => ctx.sleep(8_000)),
      hang: (_state, _none: undefined, ctx) => ctx.sleep(8_000),
      total: (state) => state,
    },
  });
}
const [Cart, HastyCart] = [defineCart('Cart', {}), defineCart('HastyCart', { timeout: 2_000 })];
const Shop = defineEntity(import.meta, 'Shop', {
  init: () => ({}),
  on: { quote: (_state, _none: undefined, ctx) => ctx.entity(Cart, ctx.key).ask.quote() },
});

const CALLS = {
  direct: price,
  unlimited: (ctx: Caller) => ctx.entity(Price, 'tea').ask.get(undefined, { timeout: Infinity }),
  send: (ctx: Caller) => ctx.entity(Price, 'tea').send.get(),
  wrapped: (ctx: Caller) => price(ctx).catch((cause) => Promise.reject(new Error('no price', { cause }))),
  nested: (ctx: Caller) => ctx.entity(Cart, 'nested').ask.quote(),
  nestedTwice: (ctx: Caller) => ctx.entity(Shop, 'twice').ask.quote(),
  nestedTimeout: (ctx: Caller) => ctx.entity(HastyCart, 'nested').ask.quote(),
};
type Call = keyof typeof CALLS;
const NAMES = Object.keys(CALLS) as Call[];

const Quotes = defineQueue<Call>(import.meta, 'Quotes', { ...ONCE, timeout: 12_000 });
const HastyQuotes = defineQueue<Call>(import.meta, 'HastyQuotes', { ...ONCE, timeout: 2_000 });
const Quote = defineWorkflow(import.meta, 'Quote', (flow, [call, timeout]: [Call, number]) =>
  flow.step<unknown>('quote', ({ ctx }) => CALLS[call](ctx), { ...ONCE, timeout }),
);
const Refund = defineWorkflow(
  import.meta,
  'Refund',
  async (flow) => {
    const compensate = ({ ctx }: StepContext) => ctx.entity(Cart, 'refund').ask.add();
    await flow.step('pay', ({ ctx }) => ctx.tell(Cart, 'told').add(), { ...ONCE, compensate });
    await flow.step('ship', () => Promise.reject(new Error('sold out')), ONCE);
  },
  { parkOnError: false },
);
const Estimate = defineWorkflow(import.meta, 'Estimate', (flow) =>
  flow.step('quote', ({ ctx }) => optionalPrice(ctx).then(never), { ...ONCE, timeout: 2_000 }).catch(() => 'gave up'),
);

const DEFINITIONS = {
  shop: { entities: [Cart, HastyCart, Shop], queues: [Quotes, HastyQuotes], workflows: [Quote, Refund, Estimate] },
  prices: { entities: [Price], queues: [Audit] },
  client: { queues: [Quotes, Audit] },
};
type Application = { system: System; app: durable.DurableApp };
type World = ProcessWorld<Record<string, Application>, unknown>;

/** Calls `begin` while the host of prices is absent, and `check` some time after its return. */
async function duringAbsence(
  begin: (shop: Application) => Promise<unknown>,
  check: (shop: Application) => Promise<unknown>,
  meanwhile?: (world: World) => Promise<unknown>,
): Promise<void> {
  const storage = memoryStore();
  const processes = replicas(Object.keys(DEFINITIONS), async ({ name }: { name: string }): Promise<Application> => {
    const cluster = nats({
      servers: 'nats.invalid',
      name: 'shop',
      process: name,
      role: name === 'client' ? name : 'host',
    });
    const system = await createSystem({ cluster });
    return { system, app: await durable.start(system, { storage, ...DEFINITIONS[name as 'shop'] }) };
  });
  await simulateProcesses({ processes }, async (world) => {
    await Promise.all(Object.keys(processes).map((name) => world.whenUp(name)));
    await world.sleep(2_500);
    await world.stop('prices');
    await world.call('shop', begin);
    await world.sleep(ABSENCE / 2);
    await meanwhile?.(world);
    await world.sleep(ABSENCE / 2);
    await world.start('prices');
    await world.sleep(ABSENCE);
    await world.call('shop', check);
  });
}

describe('a wait for an absent host', () => {
  it('uses no attempt of a job', () =>
    duringAbsence(
      async ({ app: { queues } }) => {
        for (const queue of [Quotes, HastyQuotes]) {
          queues.consume(queue, (job) => CALLS[job.payload](job), { concurrency: 16 });
          for (const call of NAMES) await queues.enqueue(queue, call);
        }
      },
      async ({ app }) => {
        for (const queue of [Quotes, HastyQuotes])
          expect(await app.queues.stats(queue)).toMatchObject({ completed: NAMES.length, dead: 0 });
      },
    ));

  it('uses no attempt of a job that enqueues on a queue of that host', () =>
    duringAbsence(
      ({ app }) => app.queues.enqueue(Quotes, 'direct'),
      async ({ app }) => expect(await app.queues.stats(Quotes)).toMatchObject({ completed: 1, dead: 0 }),
      (world) =>
        world.call('client', ({ app: { queues } }) => {
          queues.consume(Quotes, () => queues.enqueue(Audit, 'quoted', { timeout: 3_000, deduplicationId: 'quoted' }));
        }),
    ));

  it('uses no attempt of a step or a compensation', () => {
    const inputs = NAMES.flatMap((call) => [2_000, 12_000].map((timeout): [Call, number] => [call, timeout]));
    return duringAbsence(
      async ({ app }) => {
        for (const input of inputs) await app.workflows.begin(Quote, input, { id: input.join() });
        await app.workflows.begin(Refund, undefined, { id: 'refund' });
      },
      async ({ system, app }) => {
        for (const id of inputs.map(String))
          expect([id, (await app.workflows.get(Quote, id))?.status]).toEqual([id, 'completed']);
        for (const key of ['told', 'refund']) expect((await system.entity(Cart, key).ask.total()).cents).toBe(5);
      },
    );
  });

  it('uses no attempt of a reliable message or a reminder, also across a graceful stop', () =>
    duringAbsence(
      async ({ system }) => {
        for (const definition of [Cart, HastyCart]) {
          await system.entity(definition, 'sent').send.add();
          await system.entity(definition, 'reminded').ask.addLater();
        }
      },
      async ({ system }) => {
        for (const definition of [Cart, HastyCart])
          for (const key of ['sent', 'reminded'])
            expect(await system.entity(definition, key).ask.total()).toEqual({ cents: 5, attempt: 1 });
      },
      (world) => world.stop('shop').then(() => world.start('shop')),
    ));

  it('does not excuse a timeout of work that has continued without the host', () => {
    const handle = async (job: DeliveredMessage<Call>): Promise<unknown> => {
      if (job.payload === 'nestedTimeout') return await job.entity(Cart, 'hangs').ask.estimateAndHang();
      await (job.payload === 'direct' ? optionalPrice(job) : job.entity(Cart, 'replies').ask.estimate());
      return await never();
    };
    return duringAbsence(
      async ({ system, app: { queues, workflows } }) => {
        queues.consume(Quotes, handle, { concurrency: 3 });
        for (const call of ['direct', 'nested', 'nestedTimeout'] as const) await queues.enqueue(Quotes, call);
        await workflows.begin(Estimate, undefined, { id: 'tea' });
        await system.entity(HastyCart, 'sent').send.estimateAndHang();
      },
      async () => {},
      async (world) => {
        await world.sleep(5_000);
        await world.call('shop', async ({ app: { entities, queues, workflows } }) => {
          expect(await queues.stats(Quotes)).toMatchObject({ dead: 3 });
          expect(await workflows.get(Estimate, 'tea')).toMatchObject({ output: 'gave up' });
          expect(await Array.fromAsync(entities.setAside(HastyCart))).toHaveLength(1);
        });
      },
    );
  });

  it('ends an ask at its timeout, and does not excuse the failures of other work', () => {
    const errors: unknown[] = [];
    const handle = async ({ payload, entity }: DeliveredMessage<Call>): Promise<unknown> => {
      if (payload === 'nested') return await entity(Cart, 'slow').ask.hang();
      errors.push(await price({ entity }).catch((error) => error.code));
      throw new Error('no price');
    };
    return duringAbsence(
      async ({ app: { queues } }) => {
        queues.consume(Quotes, handle, { concurrency: 2 });
        for (const call of ['nested', 'direct'] as const) await queues.enqueue(Quotes, call);
      },
      async ({ app }) =>
        expect([errors, await app.queues.stats(Quotes)]).toMatchObject([['TROUPE_ASK_TIMEOUT'], { dead: 2 }]),
    );
  });
});
