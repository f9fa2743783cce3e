import { RandomChooser } from '@troupe/sim';
import { expect, it, vi } from 'vitest';
import { COMPONENT_MODELS, findModel } from './component-models.ts';
import { load } from './runnable.ts';
import { runSeeds } from './vitest.ts';

it('the repository has every model but the retired ones', () => {
  expect(COMPONENT_MODELS.filter((name) => findModel(name).path === undefined)).toEqual([
    'entity:sharding',
    'model:workflow-batches',
  ]);
});

it.each(['dht:members', 'dht:client', 'dht:control', 'dht:components'])('%s runs its model', async (simulation) => {
  const { violation } = await (await load({ simulation })).run(new RandomChooser(0));
  expect(violation).toBeUndefined();
});

it('the name of an absent model runs a simulation of the same service, with a warning', {
  timeout: 120_000,
}, async () => {
  using warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  await runSeeds({ seeds: 1, workers: 1 }, 'entity:sharding');
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/entity:sharding .* so entity runs in its place/)]]);
});

it('the error for an unknown variant lists the models', async () => {
  await expect(load({ simulation: 'dht:member' })).rejects.toThrow(/one of dht, .*dht:members.*got 'dht:member'/);
});
