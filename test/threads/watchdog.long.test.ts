import inspector from 'node:inspector';
import { describe, expect, it } from 'vitest';
import { until } from '../until.ts';
import { Victim } from './fixtures/victims.ts';
import { running, settled } from './running.ts';

const hasEnded = ({ events }: { events: readonly { type: string }[] }): boolean =>
  events.some(({ type }) => type === 'node-down');

describe('the watchdog', () => {
  it('terminates a node whose thread is blocked, and reports that it was waiting', async () => {
    await using run = await running({ nodes: [{ name: 'n1', hangTimeout: 1_500 }] });
    const victim = await run.system.spawn(Victim, undefined, { node: 'n1', restart: 'permanent' });
    const down = run.event('node-down');
    victim.tell.wait(60_000);
    expect((await down).reason).toMatch(/waiting, with \d+% of a CPU/);
    await until(async () => (await settled(victim.ask.get())) === 0);
  });

  it('terminates an idle node that hangs in a timer, although no message waits for it', async () => {
    await using run = await running({ nodes: [{ name: 'n1', hangTimeout: 1_000 }] });
    const victim = await run.system.spawn(Victim, undefined, { node: 'n1' });
    const down = run.event('node-down');
    await victim.ask.hangInTimer(500);
    expect((await down).reason).toMatch(/unresponsive/);
  });

  it('emits an event and logs a warning when a native call delays termination', { tags: 'full' }, async () => {
    await using run = await running({ nodes: [{ name: 'n1', hangTimeout: 1_000 }] });
    const victim = await run.system.spawn(Victim, undefined, { node: 'n1', restart: 'permanent' });
    const [lingers, down] = [run.event('node-lingers'), run.event('node-down')];
    // This takes several seconds on any machine. The exact time does not matter.
    victim.tell.hash(12_000_000);
    expect(await lingers).toMatchObject({ node: 'n1', reason: expect.stringMatching(/native call/) });
    expect(run.log.some(({ level, text }) => level === 'warn' && text?.includes('native call'))).toBe(true);
    expect(hasEnded(run)).toBe(false);
    await down;
    await until(async () => (await settled(victim.ask.get())) === 0);
  });

  it('ignores a busy node that still runs its event loop, and an idle one', async () => {
    await using run = await running({
      nodes: [
        { name: 'n1', hangTimeout: 2_000 },
        { name: 'n2', hangTimeout: 2_000 },
      ],
    });
    const busy = await run.system.spawn(Victim, undefined, { node: 'n1' });
    // The total exceeds hangTimeout. A thread that got no CPU time for that long would be treated as hung.
    for (let i = 0; i < 80; i++) await busy.ask.spin(30);
    expect(hasEnded(run)).toBe(false);
  });

  it('does not blame a node for a stall of its own thread', async () => {
    await using run = await running({ nodes: [{ name: 'n1', hangTimeout: 1_000 }] });
    const victim = await run.system.spawn(Victim, undefined, { node: 'n1' });
    // Both threads are blocked for longer than hangTimeout, and the watchdog resumes before the node does.
    const spin = victim.ask.spin(1_400);
    const until = performance.now() + 1_300;
    await new Promise((resolve) => setTimeout(resolve, 50));
    while (performance.now() < until);
    expect(await spin).toBe('done');
    expect(hasEnded(run)).toBe(false);
  });

  it('is disabled under a debugger', async () => {
    inspector.open(0);
    try {
      await using run = await running({ nodes: [{ name: 'n1', hangTimeout: 200 }] });
      const victim = await run.system.spawn(Victim, undefined, { node: 'n1' });
      expect(await victim.ask.spin(1_000)).toBe('done');
      expect(hasEnded(run)).toBe(false);
    } finally {
      inspector.close();
    }
  });

  it('is disabled by hangTimeout: false', async () => {
    await using run = await running({ nodes: [{ name: 'n1', hangTimeout: false }] });
    const victim = await run.system.spawn(Victim, undefined, { node: 'n1' });
    expect(await victim.ask.spin(700)).toBe('done');
    expect(hasEnded(run)).toBe(false);
  });

  it('is not needed for shutdown: the drain timeout ends a hung node', async () => {
    const { system } = await running({ nodes: [{ name: 'n1', hangTimeout: false }] });
    // Any longer timeout would outlast the test.
    const victim = await system.spawn(Victim, undefined, { node: 'n1', shutdown: 'infinity' });
    victim.tell.hang();
    expect(await system.drain(100)).toMatchObject({ isComplete: false });
  });
});
