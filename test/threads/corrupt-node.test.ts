/**
 * A node corrupts its shared memory and posts malformed messages. The other nodes and its next incarnation must keep
 * working.
 */

import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { Mad } from './fixtures/mad.ts';
import { Victim } from './fixtures/victims.ts';
import { running } from './running.ts';

const TIMES = 20;

it('malformed messages from a node are counted and crash no node', async () => {
  await using run = await running({ nodes: 2 });
  const { system } = run;
  const mad = await system.spawn(Mad, undefined, { node: 'n2' });
  const victim = await system.spawn(Victim, undefined, { node: 'n1' });
  for (let n = 1; n <= TIMES; n++) {
    mad.tell.post();
    victim.tell.add(1);
    expect(await victim.ask.get()).toBe(n);
    expect(await mad.ask.ping()).toBe('pong');
  }
  await until(() => system.counters().get('main')?.framesRefused !== 0, 'reports to be refused');
  await until(() => system.counters().get('n1')?.framesRefused !== 0, 'rings to be refused');
  expect(run.events.filter(({ type }) => type === 'node-down')).toEqual([]);
});

it('corrupt counters are ignored: the next incarnation issues ids normally, and the totals stay valid', async () => {
  await using run = await running({ nodes: [{ name: 'n1', restarts: 10 }] });
  const { system } = run;
  for (const value of [Number.NaN, 1e300, -1, Number.POSITIVE_INFINITY]) {
    const mad = await system.spawn(Mad, undefined, { node: 'n1', restart: 'permanent' });
    const down = run.event('node-down');
    mad.tell.count(value);
    mad.tell.exit();
    const { lost } = await down;
    expect(lost).toBeGreaterThanOrEqual(0);
    expect(lost).toBeLessThan(1_000);
    await until(async () => (await mad.ask.ping().catch(() => '')) === 'pong', 'the actor to be started again');
    const fresh = await system.spawn(Victim, undefined, { node: 'n1' });
    expect(await fresh.ask.get()).toBe(0);
    for (const counter of Object.values(system.counters().get('n1') ?? {})) expect(counter).not.toBeNaN();
    await system.stop(mad);
  }
});

it('corrupt doorbells keep no node asleep', async () => {
  await using run = await running({ nodes: 2 });
  const { system } = run;
  const mad = await system.spawn(Mad, undefined, { node: 'n2' });
  const victim = await system.spawn(Victim, undefined, { node: 'n1' });
  for (const word of [1, 7, 0, -1]) {
    for (let n = 0; n < 5; n++) {
      mad.tell.ring(word);
      // Long enough for all nodes to fall asleep.
      await new Promise((resolve) => setTimeout(resolve, 20));
      expect(await victim.ask.get()).toBe(0);
      expect(await mad.ask.ping()).toBe('pong');
    }
  }
});
