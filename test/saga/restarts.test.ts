/** Sagas across graceful stops and kills of a simulated process. */
import { createSystem, defineActor } from 'troupe';
import { type SagaHandle, StepRejection, start } from 'troupe/saga';
import { defineProcessSimulation, type ProcessWorld, RandomChooser, runProcesses } from 'troupe/sim';
import { testSystem } from 'troupe/testkit';
import { beforeEach, describe, expect, it } from 'vitest';
import { simulateProcesses } from '../simulate.ts';
import { HOUR, Order, Patient, script } from './fixtures/scripted.ts';

type Sagas = SagaHandle<unknown, unknown>;
type World = ProcessWorld<{ a: Sagas }, undefined>;

const MINUTE = 60_000;
const hang = (): Promise<never> => new Promise(() => {});
const fail = (): Promise<never> => Promise.reject(new Error('down'));

export const Busy = defineActor(import.meta, 'Busy', {
  init: () => ({}),
  on: { work: (_state, _nothing: undefined, ctx) => ctx.sleep(1_000) },
});

beforeEach(() => void Object.assign(script, { calls: [], behaviours: {} }));

async function simulate(
  scenario: (world: World, call: <T>(use: (sagas: Sagas) => Promise<T>) => Promise<T>) => Promise<void>,
) {
  const main = async () => start(await createSystem(), { saga: Patient, storage: { directory: 'sagas' } });
  await simulateProcesses<{ a: Sagas }>({ processes: { a: main }, safetyTicks: 10 * HOUR, seed: 1 }, async (world) => {
    await world.whenUp('a');
    await scenario(world, (use) => world.call('a', use));
  });
}

describe.each(['stop', 'kill'] as const)('after a %s', (how) => {
  const restart = async (world: World, after: number, downtime = 0): Promise<void> => {
    await world.sleep(after);
    await world[how]('a');
    await world.sleep(downtime);
    await world.start('a');
  };

  it.each(['approve', 'undo approve'])('the backoff delay of %s continues', (name) =>
    simulate(async (world, call) => {
      const times: number[] = [];
      script.behaviours = {
        [name]: () => times.push(world.now) && fail(),
        notify: () => Promise.reject(new StepRejection('no')),
      };
      await call((sagas) => sagas.begin(1, { id: 'a' }));
      for (let round = 0; round < 5; round++) await restart(world, 1_000);
      await world.sleep(HOUR);
      expect(times.map((time) => Math.round((time - (times[0] as number)) / 1_000))).toEqual([0, 3_600]);
    }),
  );

  it('an attempt is repeated with its full timeout', () =>
    simulate(async (world, call) => {
      script.behaviours['approve'] = hang;
      const step = async () => (await call((sagas) => sagas.get('a')))?.steps[0];
      await call((sagas) => sagas.begin(1, { id: 'a' }));
      await restart(world, 40 * MINUTE, 2 * HOUR);
      await world.sleep(59 * MINUTE);
      expect(await step()).toMatchObject({ failures: 0 });
      await world.sleep(2 * MINUTE);
      expect(await step()).toMatchObject({ failures: 1, error: { code: 'TROUPE_SAGA_STEP_TIMEOUT' } });
    }));

  it('a healthy step is neither counted nor parked, however often it is interrupted', () =>
    simulate(async (world, call) => {
      script.behaviours['approve'] = hang;
      await call((sagas) => sagas.begin(1, { id: 'a' }));
      for (let round = 0; round < 8; round++) await restart(world, how === 'stop' ? 100 : MINUTE);
      expect(await call((sagas) => sagas.get('a'))).toMatchObject({ status: 'running', steps: [{ failures: 0 }, {}] });
      expect(script.calls).toHaveLength(9);
    }));
});

it('parks only the steps that crash the process, which can then be retried or cancelled', () =>
  simulate(async (world, call) => {
    let crashes = 0;
    script.behaviours['approve'] = async ({ id, ctx }) => {
      await ctx.sleep(200);
      if (id.startsWith('bad') && ++crashes > 0) process.exit(1);
      await ctx.sleep(20 * MINUTE);
    };
    const ids = ['a', 'b', 'bad-1', 'c', 'd', 'e', 'bad-2', 'f'];
    await call((sagas) => Promise.all(ids.map((id) => sagas.begin(1, { id }))));
    await world.sleep(30 * MINUTE);
    const parked = await call((sagas) => sagas.list({ status: 'failed' }));
    expect(parked.map(({ id, steps }) => [id, steps[0]?.error?.code])).toEqual([
      ['bad-1', 'TROUPE_SAGA_STEP_CRASHED'],
      ['bad-2', 'TROUPE_SAGA_STEP_CRASHED'],
    ]);
    expect([crashes < 12, (await call((sagas) => sagas.metrics())).stored.completed]).toEqual([true, 6]);
    script.behaviours = {};
    await call((sagas) => Promise.all([sagas.retry('bad-1'), sagas.cancel('bad-2')]));
    const outcomes = await call((sagas) => Promise.all([sagas.wait('bad-1'), sagas.wait('bad-2')]));
    expect(outcomes.map(({ status }) => status)).toEqual(['completed', 'compensated']);
    expect(script.calls.filter((name) => name.startsWith('undo'))).toEqual(['undo approve']);
  }));

it('uses no attempt when the node of the orchestrator is removed', async () => {
  let stored: unknown;
  const simulation = defineProcessSimulation({
    name: 'saga-node-removal',
    processes: { a: () => createSystem({ nodes: ['n1'] }) },
    faults: false,
    async run(world) {
      await world.whenUp('a');
      const options = { saga: Order, storage: { directory: 'sagas' } };
      script.behaviours['reserve'] = ({ ctx }) => ctx.sleep(50).then(fail);
      stored = await world.call('a', async (system) => {
        const sagas = await start(system, { ...options, node: 'n1' });
        (await system.spawn(Busy, undefined, { node: 'n1' })).tell.work();
        await sagas.begin(1, { id: 'a' });
        await system.removeNode('n1');
        await sagas.close();
        script.behaviours = {};
        return (await (await start(system, options)).wait('a')).steps[0];
      });
    },
  });
  expect((await runProcesses(simulation, new RandomChooser(1))).violation).toBeUndefined();
  expect(stored).toMatchObject({ status: 'completed', failures: 0 });
});

it('does not start a saga again for a resent call after the saga was forgotten', async () => {
  await using system = testSystem();
  const sagas = await start(system, { saga: Order, storage: 'memory', finishedMax: 1 });
  const orchestrator = await system.whereis<{ ask: { call(call: object): Promise<{ kind: string }> } }>(
    'troupe/saga/process//Order/0' as never,
  );
  const call = { kind: 'run', data: Uint8Array.of(1, 1) };
  const resend = (id: string) => orchestrator?.ask.call({ ...call, id, firstSent: { at: Infinity, age: 10_000 } });
  script.behaviours['ship'] = ({ id, ctx }) => id === 'slow' && ctx.sleep(900);
  await system.advance(1_500);
  const first = orchestrator?.ask.call({ ...call, id: 'slow' });
  await system.advance(2_000);
  expect(await first).toEqual({ kind: 'pending' });
  for (const id of ['answer-lost', 'last']) await sagas.run(1, { id });
  script.calls = [];
  expect(await resend('slow')).toMatchObject({ kind: 'done' });
  expect(await resend('answer-lost')).toMatchObject({ error: { code: 'TROUPE_SAGA_OUTCOME_UNKNOWN' } });
  expect(script.calls).toEqual([]);
});
