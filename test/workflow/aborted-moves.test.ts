import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { defineWorkflow, start } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { allUp, simulateProcesses } from '../simulate.ts';

/** The effects so far, by the key of their step. */
const calls = new Map<string, string[]>();
const record = (key: string, call: string): void => void calls.set(key, [...(calls.get(key) ?? []), call]);

async function reserve({ key }: { key: string }): Promise<void> {
  await sleep(10_000);
  record(key, 'reserve');
}

export const Booking = defineWorkflow(import.meta, 'Booking', (flow) =>
  flow.step('reserve', reserve, { compensate: ({ key }) => record(key, 'release') }),
);

async function server() {
  const system = await createSystem({ nodes: 1 });
  return { system, workflows: await start(system, { workflows: [Booking], storage: { directory: 'data' } }) };
}

it.each(['before', 'after'])('compensates a step after its end, if its run moves %s the cancellation', async (when) => {
  calls.clear();
  await simulateProcesses({ processes: { server }, nodeApis: 'simulate', safetyTicks: 300_000 }, async (world) => {
    await allUp(world);
    const ids = ['a', 'b', 'c', 'd', 'e', 'f'];
    const statuses = await world.call('server', async ({ system, workflows }) => {
      for (const id of ids) await workflows.begin(Booking, undefined, { id });
      await sleep(500);
      const move = () => system.addNode('n2').then(() => sleep(3_000));
      if (when === 'before') await move();
      for (const id of ids) await workflows.cancel(Booking, id);
      if (when === 'after') await move();
      await sleep(40_000);
      return (await workflows.list()).map(({ status }) => status);
    });
    expect(statuses).toEqual(ids.map(() => 'cancelled'));
    expect([...calls.values()]).toEqual(ids.map(() => ['reserve', 'release']));
  });
});
