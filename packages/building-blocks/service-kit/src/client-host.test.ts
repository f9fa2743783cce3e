import { defineActor } from '@troupe/actors';
import { testSystem } from '@troupe/actors/testkit';
import { describe, expect, it } from 'vitest';
import { type ClientHost, clientHost } from './client-host.ts';

const hosts: ClientHost[] = [];

const Slow = defineActor(import.meta, 'Slow', {
  init: () => ({}),
  on: {
    async answer(_state, _payload: undefined, ctx): Promise<string> {
      await ctx.sleep(100);
      return 'late';
    },
  },
});

const Owner = defineActor(import.meta, 'Owner', {
  init: () => ({}),
  on: {
    open(_state, _payload: undefined, ctx): void {
      hosts.push(clientHost(ctx));
    },
    fail(): void {
      throw new Error('failed on purpose');
    },
    async askDetached(_state, _payload: undefined, ctx): Promise<void> {
      const slow = await clientHost(ctx).spawn(Slow);
      answers.push(await clientHost(ctx).detached(() => slow.ask.answer()));
    },
  },
});
const answers: string[] = [];

describe('clientHost', () => {
  it("runs timers on the system's clock, and cancels them", async () => {
    await using system = testSystem();
    const host = clientHost(system);
    const start = host.now();
    const fired: number[] = [];
    host.after(30, () => fired.push(host.now() - start));
    host.after(10, () => fired.push(-1))();
    void host.sleep(20).then(() => fired.push(host.now() - start));
    await system.advance(50);
    expect(fired).toEqual([20, 30]);
    expect(clientHost(system)).toBe(host);
  });

  it('draws the same numbers from the same seed', async () => {
    const draw = async (seed: number): Promise<number> => {
      await using system = testSystem({ seed });
      return clientHost(system).random();
    };
    expect(await draw(1)).toBe(await draw(1));
    expect(await draw(1)).not.toBe(await draw(2));
  });

  it('ends with the incarnation of its actor', async () => {
    await using system = testSystem();
    const owner = await system.spawn(Owner, undefined, { name: 'owner' });
    await owner.ask.open();
    const host = hosts.at(-1) as ClientHost;
    expect(await host.whereis('owner')).toBe(owner);
    const events: string[] = [];
    host.after(10, () => events.push('timer'));
    host.onEnd(() => events.push('ended'));
    const sleep = expect(host.sleep(10)).rejects.toMatchObject({ code: 'TROUPE_STOPPED' });
    await expect(owner.ask.fail()).rejects.toThrow('failed on purpose');
    await system.advance(1_000);
    await sleep;
    expect(events).toEqual(['ended']);
    await owner.ask.open();
    expect([host.isEnded, hosts.at(-1)?.isEnded]).toEqual([true, false]);
  });

  it('keeps a detached ask alive after the deadline of the message being handled', async () => {
    await using system = testSystem();
    const owner = await system.spawn(Owner);
    const asked = expect(owner.ask.askDetached(undefined, { timeout: 10 })).rejects.toMatchObject({
      code: 'TROUPE_ASK_TIMEOUT',
    });
    await system.advance(200);
    await asked;
    expect(answers).toEqual(['late']);
  });

  it('rejects an owner that is neither a system nor a ctx', () => {
    expect(() => clientHost({} as never)).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
  });
});
