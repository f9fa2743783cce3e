import { createSystem } from 'troupe';
import { defineParticipant, start } from 'troupe/commit';
import { expect, it } from 'vitest';
import { until } from '../until.ts';

const gate = Promise.withResolvers<void>();
const Hanging = defineParticipant(import.meta, 'Hanging', {
  prepare(_: null) {},
  commit: () => gate.promise,
  abort() {},
});

it('reports a commit hook that hangs, until it finishes', async () => {
  await using system = await createSystem({ logLevel: 'fatal', handleSigterm: false });
  const participants = { slow: Hanging };
  const coordinator = await start(system, { nodes: ['main'], storage: 'memory', participants, timeout: 60_000 });
  const part = async (stuckAfter: number) =>
    (await system.health({ stuckAfter })).parts.find(({ type, name }) => type === 'handlers' && name.endsWith('/slow'));
  const running = coordinator.run({ slow: null });
  await until(async () => (await part(1))?.reason.startsWith('The commit hook of transaction 1 has been running'));
  expect([(await part(1))?.state, await part(3_600_000)]).toEqual(['degraded', undefined]);
  gate.resolve();
  await running;
  expect(await part(1)).toBeUndefined();
});
