/** Work is spread over the workers, and stays away from the main thread. */

import { availableParallelism } from 'node:os';
import { Names } from '@troupe/actors/host';
import { pino } from 'pino';
import { createSystem, type RefOf, type System } from 'troupe';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { until } from '../until.ts';
import { Parent, Reporter } from './fixtures/computing.ts';

const messages: string[] = [];
const logger = pino({ level: 'error' }, { write: (line) => messages.push(JSON.parse(line).msg) });
let system: System;
let parent: RefOf<typeof Parent>;
beforeAll(async () => {
  system = await createSystem({ nodes: 2, logger: logger.child({}), askTimeout: 30_000 });
  parent = await system.spawn(Parent, undefined, { node: 'n1' });
});
afterAll(() => system[Symbol.asyncDispose]());

it("nodes: 'auto' starts at most one worker per CPU core", async () => {
  await using auto = await createSystem({ nodes: 'auto' });
  expect(auto.nodes).toContain('n1');
  expect(auto.nodes.length).toBeLessThanOrEqual(1 + availableParallelism());
});

it('a parent on a worker spreads its children', async () => {
  expect(await Promise.all([1, 2, 3].map(() => parent.ask.spread()))).toEqual(['n2', 'n1', 'n2']);
  await expect(system.spawn(Reporter, undefined, { spread: true, node: 'n1' })).rejects.toMatchObject({
    code: 'TROUPE_OPTION_INVALID',
  });
});

it('a worker looks a name up once, and notices when it is released or taken again', async () => {
  const lookups = vi.spyOn(system.kernel.use(Names), 'findHere');
  for (const node of system.nodes) {
    const named = await system.spawn(Reporter, undefined, { node, name: 'reporter' });
    lookups.mockClear();
    for (let round = 0; round < 3; round++) expect(await parent.ask.find('reporter')).toBe(named);
    // Other names do not invalidate it, and absent ones need no request.
    await system.stop(await system.spawn(Reporter, undefined, { node, name: 'other' }));
    expect(await parent.ask.find('reporter')).toBe(named);
    expect(await parent.ask.find('absent')).toBeUndefined();
    expect(lookups).toHaveBeenCalledOnce();
    await system.stop(named);
    expect(await parent.ask.find('reporter')).toBeUndefined();
  }
});

it("a worker sends only the records of pino's current level", async () => {
  expect(await parent.ask.log('hidden')).toBe(false);
  logger.level = 'debug';
  expect(await parent.ask.log('shown')).toBe(true);
  await until(() => messages.includes('shown'));
});
