/** The calls of a step or a job wait until its run or queue has recorded their receivers. All times are virtual. */
import { memoryStore } from '@troupe/entity/extension';
import { createSystem, type System } from 'troupe';
import { start } from 'troupe/durable';
import { defineEntity, type EntityStore } from 'troupe/entity';
import { defineQueue } from 'troupe/queue';
import { defineWorkflow, type StepAttempt, StepRejection } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { simulateProcesses } from '../../simulate.ts';

const TIMEOUT = 1_000;
const SAVE_TIME = 20;

const Journal = defineEntity(import.meta, 'Journal', {
  init: () => [] as string[],
  on: { add: (lines, line: string) => void lines.push(line), read: (lines) => lines },
});
const Jobs = defineQueue<string>(import.meta, 'Jobs', { timeout: TIMEOUT, retry: { attempts: 1 } });

let reserve: (step: StepAttempt, key: string) => Promise<unknown>;
const Booking = defineWorkflow(import.meta, 'Booking', (flow, key: string) =>
  flow
    .step('reserve', (step) => reserve(step, key), {
      timeout: TIMEOUT,
      retry: { attempts: 1 },
      compensate: ({ ctx }) => ctx.entity(Journal, key).ask.add('release'),
    })
    .catch(() => Promise.reject(new StepRejection('timed out'))),
);

interface Scene {
  readonly system: System;
  readonly app: Awaited<ReturnType<typeof start>>;
  sleep(delay: number): Promise<unknown>;
  read(key: string): Promise<string[]>;
  /** Makes the saves that begin from now on wait for some time. */
  stall(delay: number): void;
}

/** Runs a scenario with a store whose saves take `SAVE_TIME`. */
async function withSlowStore(scenario: (scene: Scene) => Promise<void>): Promise<void> {
  const store = memoryStore();
  let sleep: Scene['sleep'] | undefined;
  let stalled: Promise<unknown> | undefined;
  const storage: EntityStore = {
    ...store,
    acceptsAnyType: true,
    async save(changes) {
      await Promise.all([stalled, sleep?.(SAVE_TIME)]);
      return await store.save(changes);
    },
  };
  async function a() {
    const system = await createSystem({ nodes: 1 });
    return { system, app: await start(system, { entities: [Journal], queues: [Jobs], workflows: [Booking], storage }) };
  }
  await simulateProcesses({ processes: { a }, safetyTicks: 3_600_000 }, async (world) => {
    await world.whenUp('a');
    const wait = (sleep = (delay) => world.sleep(delay));
    await world.call('a', ({ system, app }) =>
      scenario({
        system,
        app,
        sleep: wait,
        read: (key) => system.entity(Journal, key).ask.read(),
        stall: (delay) => void (stalled = wait(delay)),
      }),
    );
  });
}

describe('a step', () => {
  it.each(['times out', 'is cancelled', 'is cancelled and times out'])(
    'that %s applies no tell after its compensation',
    (end) =>
      withSlowStore(async ({ app: { workflows }, sleep, read }) => {
        for (let at = TIMEOUT - 3 * SAVE_TIME; at < TIMEOUT; at += 3) {
          const key = String(at);
          const hasTold = Promise.withResolvers<void>();
          reserve = async ({ ctx }) => {
            await sleep(end === 'is cancelled' ? at - TIMEOUT / 2 : at - 1);
            ctx.tell(Journal, `before ${key}`).add('note');
            await sleep(1);
            ctx.tell(Journal, key).add('reserve');
            hasTold.resolve();
            await sleep(2 * TIMEOUT);
          };
          await workflows.begin(Booking, key, { id: key });
          if (end !== 'times out') await hasTold.promise.then(() => workflows.cancel(Booking, key));
          await sleep(10 * TIMEOUT);
          const applied = [['reserve', 'release'], ...(end === 'is cancelled' ? [] : [['release']])];
          expect(await read(key)).toBeOneOf(applied);
        }
      }),
  );

  it('uses no attempt while its ask waits for its run', () =>
    withSlowStore(async ({ app: { workflows }, sleep, read, stall }) => {
      let starts = 0;
      reserve = ({ ctx }, key) => {
        if (starts++ === 0) stall(TIMEOUT / 2);
        ctx.tell(Journal, key).add('reserve');
        return ctx.entity(Journal, key).ask.read(undefined, { timeout: TIMEOUT / 4 });
      };
      await workflows.begin(Booking, 'k', { id: 'k' });
      await sleep(60_000);
      expect([(await workflows.get(Booking, 'k'))?.status, await read('k')]).toEqual(['completed', ['reserve']]);
    }));
});

describe('a job', () => {
  it('keeps its tell ahead of the later calls of its thread', () =>
    withSlowStore(async ({ system, app: { queues }, read }) => {
      const journal = system.entity(Journal, 'k');
      const hasTold = Promise.withResolvers<void>();
      queues.consume(Jobs, () => {
        journal.tell.add('first');
        hasTold.resolve();
      });
      await Promise.all([queues.enqueue(Jobs, ''), hasTold.promise]);
      await Promise.all([journal.ask.add('second'), journal.send.add('third')]);
      expect(await read('k')).toEqual(['first', 'second', 'third']);
    }));

  it('can enqueue to its own queue after a tell', () =>
    withSlowStore(async ({ system, app: { queues }, sleep, read }) => {
      queues.consume(Jobs, async ({ payload }) => {
        system.entity(Journal, 'k').tell.add(payload);
        if (payload === 'first') await queues.enqueue(Jobs, 'second');
      });
      await queues.enqueue(Jobs, 'first');
      await sleep(60_000);
      expect([(await queues.stats(Jobs)).completed, await read('k')]).toEqual([2, ['first', 'second']]);
    }));

  it('that times out sends no tell afterwards', () =>
    withSlowStore(async ({ system, app: { queues }, sleep, read, stall }) => {
      const isAborted = Promise.withResolvers<unknown>();
      queues.consume(Jobs, async ({ signal }) => {
        signal.addEventListener('abort', isAborted.resolve);
        stall(2 * TIMEOUT);
        system.entity(Journal, 'k').tell.add('late');
        await sleep(5 * TIMEOUT);
      });
      await Promise.all([queues.enqueue(Jobs, ''), isAborted.promise]);
      await sleep(60_000);
      expect([(await queues.stats(Jobs)).dead, await read('k')]).toEqual([1, []]);
    }));

  it.each([
    ['its ask', TIMEOUT / 4],
    ['its handler', Infinity],
  ])('uses no attempt if %s times out while the queue cannot save', (_name, timeout) =>
    withSlowStore(async ({ system, app: { queues }, sleep, read, stall }) => {
      let starts = 0;
      queues.consume(Jobs, async () => {
        if (starts++ === 0) stall(2 * TIMEOUT);
        system.entity(Journal, 'k').tell.add('once');
        await system.entity(Journal, 'k').ask.read(undefined, { timeout });
      });
      await queues.enqueue(Jobs, '');
      await sleep(60_000);
      expect([await queues.stats(Jobs), await read('k')]).toMatchObject([{ completed: 1, dead: 0 }, ['once']]);
    }),
  );

  it('that hangs after a short wait for its queue uses an attempt', () =>
    withSlowStore(async ({ system, app: { queues }, sleep }) => {
      let starts = 0;
      queues.consume(Jobs, async () => {
        starts++;
        system.entity(Journal, 'k').tell.add('once');
        await system.entity(Journal, 'k').ask.read();
        await sleep(5 * TIMEOUT);
      });
      await queues.enqueue(Jobs, '');
      await sleep(60_000);
      expect([starts, (await queues.stats(Jobs)).dead]).toEqual([1, 1]);
    }));
});
