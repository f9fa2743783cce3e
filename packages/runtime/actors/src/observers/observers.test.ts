import { expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import { bell } from '../core/core.fixture.ts';
import { defineCore } from '../core/define-core.ts';
import { spawnGroup } from '../core/spawn-group.ts';
import { type TestSystem, testSystem } from '../testkit/index.ts';

const Sleeper = defineActor(import.meta, 'Sleeper', {
  init: () => ({}),
  hooks: { started: (_state, ctx) => ctx.sleep(2_000) },
  on: { sleep: (_state, time: number, ctx) => ctx.sleep(time) },
});

const warnings = ({ logs }: TestSystem): unknown[] =>
  logs.filter(({ level }) => level === 'warn').map(({ fields }) => fields);

it('warns of each slow handler once a minute unless it takes twice as long, and counts every call', async () => {
  await using system = testSystem();
  const [sleeper] = await Promise.all([system.spawn(Sleeper), system.spawn(Sleeper), system.advance(3_000)]);
  for (const time of [1_500, 2_000, 3_000, 1_600]) sleeper.tell.sleep(time);
  await system.advance(70_000);
  sleeper.tell.sleep(1_100);
  await system.advance(2_000);
  expect(warnings(system)).toMatchObject([
    { handler: 'hooks.started' },
    ...[1_500, 3_000, 1_100].map((milliseconds) => ({ handler: 'sleep', milliseconds })),
  ]);
  expect(system.counters().get('main')?.slowMessages).toBe(7);
});

it('does not warn of a protocol member that waits for its store to open', async () => {
  await using system = testSystem();
  const opened = Promise.withResolvers<undefined>();
  const storage = () => ({ lifetime: 'thread' as const, load: () => opened.promise, append: async () => {} });
  const Opening = defineCore(import.meta, 'Opening', bell, { storage });
  const group = spawnGroup(system, Opening, { group: 'g', members: { a: {} }, options: { pause: 1 } });
  await system.advance(2_000);
  opened.resolve(undefined);
  await group;
  await system.settle();
  expect(system.counters().get('main')?.slowMessages).toBe(1);
  expect(warnings(system)).toEqual([]);
});
