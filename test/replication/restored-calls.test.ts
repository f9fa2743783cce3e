/** A table without a total order, in a system that is restored from a snapshot with calls in flight. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem, type SystemSnapshot } from 'troupe';
import { expect, it, onTestFinished } from 'vitest';
import { Counter } from './fixtures/causal-counter.ts';

const CALLS = 300;
const SYSTEM = { nodes: 3, logLevel: 'error' } as const;

const hasRequests = ({ actors, channels }: SystemSnapshot): boolean =>
  [...actors.flatMap(({ mailbox }) => mailbox), ...channels.flatMap(({ messages }) => messages)].filter(
    (message) => 'kind' in message && message.kind === 'request',
  ).length > 10;

it.each(['memory', 'disk'])('runs each call once, in %s', { timeout: 60_000 }, async (medium) => {
  const directory = await mkdtemp(join(tmpdir(), 'troupe-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const storage = medium === 'memory' ? medium : { directory, create: true };
  let restore: SystemSnapshot;
  let calls = 0;
  {
    await using system = await createSystem(SYSTEM);
    const counter = await Counter.start(system, { name: 'counter', nodes: ['n1', 'n2', 'n3'], storage });
    do {
      const added = Promise.all(Array.from({ length: CALLS }, () => counter.ask.add(1)));
      [restore] = await Promise.all([system.snapshot(), added]);
      calls += CALLS;
    } while (!hasRequests(restore));
  }
  await using system = await createSystem({ ...SYSTEM, restore });
  const counter = await Counter.attach(system, { name: 'counter' });
  await expect.poll(() => counter.ask.total(), { timeout: 20_000 }).toBeGreaterThan(calls - CALLS);
  await Promise.all(['n1', 'n2', 'n3'].map((member) => counter.ask.add(0, { member })));
  expect(await counter.ask.total()).toBeLessThanOrEqual(calls);
});
