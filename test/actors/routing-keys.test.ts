import { defineActor } from 'troupe';
import { expect, it } from 'vitest';
import { running } from '../threads/running.ts';

const Echo = defineActor(import.meta, 'Echo', { init: () => ({}), on: { echo: (_state, value: object) => value } });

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
