import { defineActor } from 'troupe';
import { expect, it } from 'vitest';
import { simulateActors } from '../simulate.ts';
import { running } from '../threads/running.ts';

const Echo = defineActor(import.meta, 'Echo', { init: () => ({}), on: { echo: (_state, value: object) => value } });

export const Shard = defineActor(import.meta, 'Shard', {
  init: () => new Set<number>(),
  on: { add: (keys, key: number) => void keys.add(key), has: (keys, key: number) => keys.has(key) },
});

it.each([[['n1', 'n2', 'n1', 'n2']], [['n2', 'n2']]])(
  'listed shards on %j keep their keys while n2 restarts',
  async (nodes) =>
    void (await simulateActors({ nodes: 2, options: { redeliver: 'unbegun' } }, async (system) => {
      const shards = await Promise.all(nodes.map((node) => system.spawn(Shard, undefined, { node })));
      const store = system.router(shards, { by: 'consistent-hash', key: (key: number) => key });
      const keys = Array.from({ length: 40 }, (_, key) => key);
      const asked = Promise.withResolvers<unknown[]>();
      system.onEvent(({ type }) => {
        if (type !== 'node-down') return;
        for (const key of keys) store.tell.add(key);
        asked.resolve(Promise.all(keys.map((key) => store.ask.has(key).catch(({ code }) => code))));
      });
      await system.kill('n2');
      const others = nodes.includes('n1') ? [true] : [];
      expect(new Set(await asked.promise)).toEqual(new Set(['TROUPE_NODE_DOWN', ...others]));
      await system.whenUp('n2');
      expect(await Promise.all(keys.map((key) => store.ask.has(key)))).not.toContain(false);
    })),
);

it('warns once of a hash key that is undefined, and still delivers', async () => {
  await using run = await running({ nodes: 'inline' });
  const key = (payload: { id: string }) => payload.id;
  const router = run.system.router([await run.system.spawn(Echo)], { by: 'consistent-hash', key });
  const warnings = () => run.log.filter(({ text }) => text?.includes('key function'));
  await router.ask.echo({ id: 'a' });
  expect(warnings()).toEqual([]);
  for (const ID of ['b', 'c']) expect(await router.ask.echo({ ID })).toEqual({ ID });
  expect(warnings()).toMatchObject([{ level: 'warn', fields: { kind: 'echo', key: 'undefined' } }]);
});
