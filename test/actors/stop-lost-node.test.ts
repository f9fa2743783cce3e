/** A stop either handles the earlier tells or rejects, also if a node exits meanwhile. */

import { createSystem, defineActor, type Ref, type RefOf, type System } from 'troupe';
import { describe, expect, it } from 'vitest';
import { delays, simulateActors } from '../simulate.ts';
import { Clerk, counter } from './fixtures/clerk.ts';
import { Ledger, Part } from './fixtures/programs.ts';
import { SILENT } from './hosts.ts';

const DISCARDED = 'TROUPE_MESSAGES_DISCARDED';
const TELLS = 10;

const Manager = defineActor(import.meta, 'Manager', {
  init: (done: Int32Array) => ({ done, clerk: undefined as RefOf<typeof Clerk> | undefined }),
  on: {
    async hire(state, node: string, ctx) {
      state.clerk = await ctx.spawn(Clerk, state.done, { node });
    },
    async dismiss({ clerk }, _none: undefined, ctx) {
      clerk?.tell.work(1_000);
      if (clerk !== undefined) await ctx.stop(clerk);
    },
    stop: async (_state, ref: Ref<unknown>, ctx) => await ctx.stop(ref),
    hasHired: ({ clerk }) => clerk !== undefined,
  },
});

const Tidy = defineActor(import.meta, 'Tidy', {
  init: () => ({}),
  hooks: { stopped: (_state, _reason, ctx) => ctx.sleep(1_000) },
  on: {},
});

const outcome = (stop: PromiseLike<unknown>) =>
  stop.then(
    () => 'resolved',
    ({ code }) => code,
  );

describe.each([
  ['the actor', 'n1'],
  ['its child', 'n2'],
])('when the node of %s is killed', (_whose, killed) => {
  it.each([0, 3, 20, 60, 100, 110, 120, 400])('%d ms into a stop, nothing is lost without an error', async (delay) => {
    await simulateActors({ nodes: 2, faults: delays(5) }, async (system) => {
      const done = counter();
      const timer = await system.spawn(Clerk, counter(), { node: 'main' });
      const clerk = await system.spawn(Clerk, done, { node: 'n1' });
      await clerk.ask.hire('n2');
      for (let n = 0; n < TELLS; n++) clerk.tell[killed === 'n1' ? 'work' : 'delegate'](10);
      const stopped = outcome(system.stop(clerk));
      await timer.ask.work(delay);
      await system.kill(killed);
      const result = await stopped;
      expect(done[0] === TELLS ? ['resolved', DISCARDED] : [DISCARDED]).toContain(result);
      if (delay === 400) expect([result, done[0]]).toEqual(['resolved', TELLS]);
    });
  });
});

it('a stop rejects if the node of a grandchild exits before the stop has found it', () =>
  simulateActors({ nodes: 2, faults: delays(0) }, async (system, world) => {
    const { words } = new Ledger();
    const top = await system.spawn(Part, { words }, { node: 'n1' });
    const child = (await top.ask.spawn([{ words }, { node: 'main' }])) as RefOf<typeof Part>;
    const grandchild = (await child.ask.spawn([{ words }, { node: 'n2', restart: 'temporary' }])) as typeof child;
    grandchild.tell.slow(1_000);
    await world.sleep(10);
    world.pause('n1', 200);
    const stopped = system.stop(top).catch((error) => error);
    await system.kill('n2');
    expect(await stopped).toMatchObject({ code: DISCARDED, data: { node: 'n2' } });
  }));

it('a parent passes on the error of a stop that lost its child, and keeps its state', () =>
  simulateActors({ nodes: 1, faults: delays(5) }, async (system) => {
    const timer = await system.spawn(Clerk, counter(), { node: 'main' });
    const manager = await system.spawn(Manager, counter(), { node: 'main' });
    await manager.ask.hire('n1');
    const dismissed = outcome(manager.ask.dismiss());
    await timer.ask.work(100);
    await system.kill('n1');
    expect([await dismissed, await manager.ask.hasHired()]).toEqual([DISCARDED, true]);
  }));

it.each(['main', 'n2'])('a stop from %s rejects if the node exits during the stopped hook', async (node) => {
  await simulateActors({ nodes: 2, faults: delays(5) }, async (system) => {
    const timer = await system.spawn(Clerk, counter(), { node: 'main' });
    const manager = await system.spawn(Manager, counter(), { node });
    const slow = await system.spawn(Tidy, undefined, { node: 'n1' });
    const stopped = outcome(manager.ask.stop(slow));
    await timer.ask.work(100);
    await system.kill('n1');
    expect(await stopped).toBe(DISCARDED);
  });
});

describe('on threads', () => {
  const stops = {
    stop: (system: System, ref: RefOf<typeof Clerk>) => system.stop(ref),
    dispose: (system: System) => system[Symbol.asyncDispose](),
  };

  it.each(['stop', 'dispose'] as const)('%s rejects if the node exits before the earlier tells', async (how) => {
    await using system = await createSystem({ nodes: 1, logger: SILENT, handleSigterm: false });
    const clerk = await system.spawn(Clerk, counter(), { shutdown: 60_000 });
    clerk.tell.work(500);
    clerk.tell.exit();
    clerk.tell.work(0);
    await expect(stops[how](system, clerk)).rejects.toMatchObject({ code: DISCARDED, data: { node: 'n1' } });
  });
});
