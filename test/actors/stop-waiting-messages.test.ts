/** A stop handles or reports earlier messages that wait outside the mailbox: for work, for a restart or in a lane. */

import { createSystem, defineActor, type Ref, type System } from 'troupe';
import { testSystem } from 'troupe/testkit';
import { describe, expect, it } from 'vitest';
import { delays, simulateActors } from '../simulate.ts';
import { Clerk, counter } from './fixtures/clerk.ts';
import { SILENT } from './hosts.ts';

const DISCARDED = 'TROUPE_MESSAGES_DISCARDED';

/** Saves one value at a time, and stashes the others meanwhile. */
const Saver = defineActor(import.meta, 'Saver', {
  init: (done: Int32Array) => ({ done, isBusy: false }),
  on: {
    save(state, delay: number, ctx) {
      if (state.isBusy) return ctx.stash();
      state.isBusy = true;
      return ctx.later(() => ctx.sleep(delay), {
        done() {
          state.isBusy = false;
          Atomics.add(state.done, 0, 1);
          ctx.unstashAll();
        },
      });
    },
    saveSlowly: ({ done }, delay: number, ctx) =>
      ctx.later(() => delay, { done: () => ctx.sleep(delay).then(() => Atomics.add(done, 0, 1)) }),
    crash: (_state, delay: number, ctx) =>
      ctx.later(() => ctx.sleep(delay), {
        done() {
          throw new Error('The saver has crashed.');
        },
      }),
  },
});

describe('with work of ctx.later', () => {
  it.each(['tell', 'ask'] as const)('a stop handles the tells that the work of a %s unstashes', async (first) => {
    await using system = testSystem();
    const done = counter();
    const saver = await system.spawn(Saver, done);
    const asked = saver[first].save(100);
    for (let n = 0; n < 4; n++) saver.tell.save(100);
    const stopped = system.stop(saver);
    await system.advance(150);
    for (let n = 0; n < 3; n++) saver.tell.save(100);
    await system.advance(1_000);
    await Promise.all([asked, stopped]);
    expect(done[0]).toBe(5);
  });

  it('a stop counts the earlier tells whose work it cancels, and no later ones', async () => {
    await using system = testSystem();
    const saver = await system.spawn(Saver, counter());
    for (let n = 0; n < 3; n++) saver.tell.save(60_000);
    const stopped = system.stop(saver).catch((error) => error);
    await system.advance(100);
    for (let n = 0; n < 5; n++) saver.tell.save(0);
    await system.advance(5_000);
    expect(await stopped).toMatchObject({ code: DISCARDED, data: { count: 3 } });
  });

  it('a stop continues after a failure, and counts the work that the failure has cancelled', async () => {
    await using system = testSystem();
    const done = counter();
    const saver = await system.spawn(Saver, done, { shutdown: 'infinity' });
    saver.tell.crash(100);
    for (let n = 0; n < 3; n++) saver.tell.save(200);
    const stopped = system.stop(saver).catch((error) => error);
    await system.advance(2_000);
    expect([await stopped, done[0]]).toMatchObject([{ code: DISCARDED, data: { count: 1 } }, 2]);
  });

  it('a stop lets a running done callback finish', async () => {
    await using system = testSystem();
    const done = counter();
    const saver = await system.spawn(Saver, done);
    saver.tell.saveSlowly(200);
    await system.advance(100);
    const stopped = system.stop(saver);
    await system.advance(200);
    await stopped;
    expect(done[0]).toBe(1);
  });
});

describe('on a node with redelivery', () => {
  const node = 'n1';
  const create = () =>
    createSystem({
      nodes: [{ name: node, redeliver: 'unbegun', hangTimeout: false }],
      logger: SILENT,
      handleSigterm: false,
    });
  const stops = {
    stop: (system: System, ref: Ref<unknown>) => system.stop(ref),
    dispose: (system: System) => system[Symbol.asyncDispose](),
  };

  it.each(['stop', 'dispose'] as const)('%s handles the tells that wait for a restart of the node', async (how) => {
    await using system = await create();
    const done = counter();
    const clerk = await system.spawn(Clerk, done, { node, shutdown: 60_000 });
    await system.kill(node);
    for (let n = 0; n < 20; n++) clerk.tell.work(0);
    await stops[how](system, clerk);
    expect(done[0]).toBe(20);
  });

  it('a stop handles the tells in a lane that another actor blocks', async () => {
    await using system = await create();
    const done = counter();
    const stuck = await system.spawn(Clerk, counter(), { node, mailbox: { capacity: 2 }, shutdown: 'kill' });
    const clerk = await system.spawn(Clerk, done, { node, shutdown: 3_000 });
    stuck.tell.work(600_000);
    for (let n = 0; n < 200; n++) stuck.tell.work({ text: `${n}`.padEnd(30_000) } as never);
    for (let n = 0; n < 5; n++) clerk.tell.work(0);
    await system.stop(clerk);
    await system.stop(stuck);
    expect(done[0]).toBe(5);
  });
});

it('a stop handles the tells that wait for an actor on a restarted node', () =>
  simulateActors({ nodes: 1, faults: delays(5) }, async (system) => {
    const done = counter();
    const clerk = await system.spawn(Clerk, done, { node: 'n1', backoff: { min: 500, max: 500 } });
    for (let round = 0; round < 2; round++) {
      await clerk.ask.work(0);
      await system.kill('n1');
      await system.whenUp('n1');
    }
    for (let n = 0; n < 20; n++) clerk.tell.work(0);
    await system.stop(clerk);
    expect(done[0]).toBe(22);
  }));
