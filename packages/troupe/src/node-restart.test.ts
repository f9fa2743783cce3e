import { describe, expect, it } from 'vitest';
import { First, Second } from './fixtures/pair.ts';
import { createSystem } from './index.ts';

describe('actors on a restarted node', () => {
  it('reach each other through the refs they were spawned with, which keep their identity', async () => {
    await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
    const second = await system.spawn(Second, undefined, { node: 'n1' });
    const first = await system.spawn(First, second, { node: 'n1' });
    expect(await first.ask.ask(1)).toBe(2);
    await system.kill('n1');
    await system.whenUp('n1');
    // A reply from `second` shows that it has restarted, so `first` can reach it too.
    expect(await second.ask.answer(2)).toBe(3);
    expect(await first.ask.ask(1)).toBe(2);
    expect(await first.ask.isSame(second)).toBe(true);
  });

  it('reply as soon as whenUp resolves', async () => {
    await using system = await createSystem({
      nodes: [{ name: 'lasting' }, { name: 'once', restarts: 0 }],
      logLevel: 'fatal',
    });
    await system.whenUp('once');
    const second = await system.spawn(Second, undefined, { node: 'lasting' });
    await system.kill('lasting');
    await expect(second.ask.answer(1)).rejects.toMatchObject({ code: 'TROUPE_NODE_DOWN' });
    await system.whenUp('lasting');
    expect(await second.ask.answer(1)).toBe(2);
    await system.kill('once');
    await expect(system.whenUp('once')).rejects.toMatchObject({ code: 'TROUPE_NODE_DOWN' });
    await expect(system.whenUp('nowhere')).rejects.toMatchObject({ code: 'TROUPE_NODE_UNKNOWN' });
  });
});
