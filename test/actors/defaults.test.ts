import { loggerOf } from '@troupe/actors';
import { createSystem } from 'troupe';
import { testSystem } from 'troupe/testkit';
import { expect, it } from 'vitest';
import { LateSender, Receiver } from './fixtures/late-sender.ts';

it.each([
  [undefined, 0, 1],
  ['0.3', 0, 0],
  ['0.4', 1, 0],
  ['recommended', 1, 0],
] as const)('applies defaults %s on every thread, and warns once without them', async (defaults, delivered, warned) => {
  const warnings: unknown[] = [];
  const logger = loggerOf(() => (fields, text) => void ('supersededDefault' in fields && warnings.push(text)));
  {
    await using system = await createSystem({ defaults, nodes: ['a', 'b'], logger, askTimeout: 120_000 });
    for (const node of ['a', 'b', 'main']) {
      const receiver = await system.spawn(Receiver, undefined, { node });
      const sender = await system.spawn(LateSender, undefined, { node });
      await sender.ask.leave(receiver);
      await sender[Symbol.asyncDispose]();
      const other = await system.spawn(LateSender, undefined, { node });
      expect(await other.ask.release(receiver)).toBe(delivered);
    }
  }
  expect(warnings).toEqual(Array(warned).fill(expect.stringMatching(/are dropped.*defaults: 'recommended'/)));
});

it.each(['inline', 1] as const)("reports defaults: 'recommended' as '0.4', with nodes: %j", async (nodes) => {
  await using system = await createSystem({ defaults: 'recommended', nodes });
  await using simulated = testSystem({ defaults: 'recommended' });
  expect([system.kernel.options.defaults, simulated.kernel.options.defaults]).toEqual(['0.4', '0.4']);
});

it.each([0.4, '0.4.0', '0.5', 'latest', null])('rejects defaults: %j', async (defaults) => {
  const message = "one of the strings '0.2', '0.3', '0.4'";
  await expect(createSystem({ defaults: defaults as never })).rejects.toThrow(message);
  expect(() => testSystem({ defaults: defaults as never })).toThrow(message);
});
