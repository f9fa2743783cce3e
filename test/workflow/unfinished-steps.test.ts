/** Steps that are still running when the function returns, or when the run is undone. */
import * as fc from 'fast-check';
import { unpack } from 'msgpackr';
import { type Flow, StepRejection } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { define, never, setUp, setUpUnder } from './fixtures/kit.ts';

const [MINUTE, HOUR] = [60_000, 3_600_000];

/** The ways to begin a step and not await it. */
const FORMS = {
  bare: (begin) => void begin('a'),
  caught: (begin) => void begin('a').catch(() => {}),
  chain: (begin) => void begin('a').then(() => begin('b')),
  'async function': (begin) => void (async () => [await begin('a'), await begin('b')])(),
  'Promise.all': (begin) => void Promise.all([begin('a'), begin('b')]),
} satisfies Record<string, (begin: (name: string) => Promise<unknown>) => void>;

it('runs every step that it has begun, as a plain function would', async () => {
  const form = fc.constantFrom(...(Object.keys(FORMS) as (keyof typeof FORMS)[]));
  const part = fc.record({ form, duration: fc.constantFrom(0, 500, 5_000), pause: fc.constantFrom(0, 0, 1_000) });
  type Part = typeof part extends fc.Arbitrary<infer T> ? T : never;
  const done = new Set<string>();
  const kit = await setUp(
    define(async (flow, { parts, continues }: { parts: Part[]; continues: boolean }) => {
      for (const [index, { form, duration, pause }] of parts.entries()) {
        FORMS[form]((name) =>
          flow.step(name + index, ({ ctx }) => ctx.sleep(duration).then(() => void done.add(name + index))),
        );
        if (pause > 0) await flow.sleep(pause);
      }
      return continues ? await flow.continueAsNew({ parts: [], continues: false }) : 'done';
    }),
  );
  const property = fc.property(
    fc.array(part, { minLength: 1, maxLength: 3 }),
    fc.boolean(),
    fc.nat(6_000),
    async (parts, continues, restartAt) => {
      const expected = new Set<string>();
      for (const [index, { form }] of parts.entries()) FORMS[form](async (name) => expected.add(name + index));
      done.clear();
      await kit.begin({ parts, continues });
      await kit.system.advance(restartAt);
      await kit.restart();
      expect([await kit.result(MINUTE), done]).toEqual(['done', expected]);
      await kit.workflows.delete('W', 'r');
    },
  );
  await fc.assert(property, { numRuns: repetitions(100) });
});

it.each([0, HOUR])('is parked by a failure that no code awaits, and repeats that step; pause: %i', async (pause) => {
  let isUp = false;
  const kit = await setUp(
    define(async (flow) => {
      void flow.step('mail', () => isUp || Promise.reject(new Error('no server')), { retry: { attempts: 1 } });
      if (pause > 0) await flow.sleep(pause);
      return 'done';
    }),
  );
  await kit.begin();
  expect(await kit.result(pause + 10)).toMatchObject({
    code: 'TROUPE_WORKFLOW_PARKED',
    cause: { message: 'no server' },
  });
  isUp = true;
  await kit.workflows.retry('W', 'r');
  expect(await kit.result()).toBe('done');
  expect((await kit.workflows.history('W', 'r')).find(({ name }) => name === 'mail')?.status).toBe('completed');
});

describe.each([0, 1_000, HOUR])('a failed step, %i ms before the function returns', (pause) => {
  async function run(use: (begin: (name: string) => Promise<unknown>, rest: () => Promise<unknown>) => unknown) {
    const server = { isUp: false };
    const kit = await setUp(
      define(async (flow) => {
        const mail = () => server.isUp || Promise.reject(new Error('no server'));
        const rest = async () => void (pause > 0 && (await flow.sleep(pause)));
        await use((name) => flow.step(name, name === 'a' ? mail : () => {}, { retry: { attempts: 1 } }), rest);
        await rest();
        return 'done';
      }),
    );
    await kit.begin();
    return { kit, server, result: await kit.result(2 * pause + 10) };
  }

  it.each(['chain', 'async function', 'Promise.all'] as const)('parks the run from an unawaited %s', async (form) => {
    const { kit, server, result } = await run(FORMS[form]);
    expect(result).toMatchObject({ code: 'TROUPE_WORKFLOW_PARKED', cause: { message: 'no server' } });
    server.isUp = true;
    await kit.workflows.retry('W', 'r');
    expect(await kit.result(pause + 10)).toBe('done');
  });

  it('does not park the run if its promise gets a handler later', async () => {
    const { result } = await run(async (begin, rest) => {
      const mailing = (async () => await begin('a'))();
      await rest();
      await mailing.catch(() => {});
    });
    expect(result).toBe('done');
  });
});

it.each<[string, '0.4' | '0.9', number, (flow: Flow) => Promise<unknown>]>([
  ['has lost a Promise.race', '0.9', 3, (flow) => Promise.race([flow.step('s', never), flow.sleep(1)])],
  ['has lost a flow.race', '0.9', 3, (flow) => flow.race([flow.step('s', never), flow.sleep(1)])],
  ['belongs to a stored run', '0.4', 3, async (flow) => void flow.step('s', never)],
  ['ends', '0.9', 5, async (flow) => void flow.step('s', () => {})],
])('completes if its last step %s, under %s and with version %i', async (_what, rules, version, body) => {
  const kit = await setUpUnder(rules, define(body));
  await kit.begin();
  expect((await kit.get())?.status).toBe('completed');
  const [record] = await kit.store.load([{ type: 'workflow:W', key: 'r' }]);
  expect(unpack(Buffer.from(record as Uint8Array))[2]).toBe(version);
});

it('compensates an aborted step only after it has ended or timed out, and then promptly', async () => {
  const TIMEOUT = 20_000;
  const times: Record<string, number> = {};
  const kit = await setUp(
    define(async (flow, { duration, isRaced }: { duration: number; isRaced: boolean }) => {
      const { timers } = kit.system.kernel;
      const reserve = (): Promise<void> => {
        times['start'] = timers.now();
        return new Promise((resolve) => timers.after(duration, resolve));
      };
      const step = flow.step('reserve', reserve, {
        timeout: TIMEOUT,
        compensate: () => void (times['undo'] = timers.now()),
      });
      await (isRaced ? flow.race([step, flow.sleep(500)]) : step);
      throw new StepRejection('too slow');
    }),
  );
  const property = fc.property(
    fc.integer({ min: 1_000, max: 30_000 }),
    fc.boolean(),
    fc.boolean(),
    async (duration, isRaced, restarts) => {
      await kit.begin({ duration, isRaced });
      await kit.system.advance(600);
      if (!isRaced) await kit.workflows.cancel('W', 'r');
      if (restarts) await kit.restart();
      await kit.result(MINUTE);
      const waited = (times['undo'] as number) - (times['start'] as number);
      // The next host cannot see the step, and waits for its timeout.
      expect(waited).toBe(restarts ? TIMEOUT : Math.min(duration, TIMEOUT));
      await kit.workflows.delete('W', 'r');
    },
  );
  await fc.assert(property, { numRuns: repetitions(100) });
});

it('does not wait for an aborted step if there is nothing to compensate', async () => {
  const kit = await setUp(define((flow) => flow.step('s', never, { timeout: Infinity })));
  await kit.begin();
  await kit.workflows.cancel('W', 'r');
  expect((await kit.get())?.status).toBe('cancelled');
});

it('reports an aborted step without a timeout, and compensates it after a restart', async () => {
  const kit = await setUp(define((flow) => flow.step('s', never, { timeout: Infinity, compensate() {} })));
  await kit.begin();
  await kit.settle(kit.workflows.cancel('W', 'r'), 2 * MINUTE);
  expect([(await kit.get())?.status, kit.logged('has no timeout').length]).toEqual(['compensating', 1]);
  await kit.restart();
  await kit.system.advance(MINUTE);
  expect((await kit.get())?.status).toBe('cancelled');
});
