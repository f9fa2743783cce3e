/** An erased entity stays erased until the application calls it again. */

import { memoryStore } from '@troupe/entity/extension';
import { createSystem } from 'troupe';
import { start } from 'troupe/durable';
import { defineEntity, type EntityContext } from 'troupe/entity';
import { defineQueue, enqueue } from 'troupe/queue';
import { testSystem } from 'troupe/testkit';
import { describe, expect, it } from 'vitest';
import { simulateProcesses } from '../simulate.ts';

type Task = Pick<EntityContext, 'entity' | 'key' | 'sleep'>;
/** What the background work of the current test does after one second, or when it is cancelled. */
let finish: (task: Task) => unknown;
let outcome: unknown;

const Chat = defineEntity(import.meta, 'Chat', {
  init: () => ({ answer: '' }),
  on: {
    prompt(_state, _none: undefined, ctx): void {
      const last = finish;
      ctx.background('turn', async (task) => {
        await task.sleep(1_000).catch(() => {});
        outcome = await (async () => last(task))().catch((error) => error.code);
      });
    },
    write: (state, answer: string) => void (state.answer = answer),
    put: (_state, answer: string, ctx) => ctx.items.put('answer', answer),
    remind: (_state, payload: string, ctx): void => ctx.remind('write', 1_000, { payload }),
    read: (state) => state.answer,
    cancel: (_state, _none: undefined, ctx) => ctx.cancelBackground('turn'),
    async erase(_state, delay: number, ctx) {
      if (delay > 0) await ctx.sleep(delay);
      ctx.erase();
    },
  },
});
const own = (task: Task) => task.entity(Chat, task.key);

/** Starts background work, calls `act`, and returns the answers that are stored a minute later. */
async function answersAfter(work: typeof finish, act: (chat: ReturnType<typeof own>) => Promise<unknown>) {
  await using system = testSystem();
  const { entities } = await start(system, { entities: [Chat], storage: 'memory' });
  [finish, outcome] = [work, 'pending'];
  await system.entity(Chat, 'ann').ask.prompt();
  await Promise.all([act(system.entity(Chat, 'ann')), system.advance(60_000)]);
  const keys = await Array.fromAsync(entities.keys(Chat));
  return await Promise.all(keys.map(async (key) => `${key}: ${await system.entity(Chat, key).ask.read()}`));
}

describe('background work that began before an erase', () => {
  const WRITES: Record<string, typeof finish> = {
    'an ask': (task) => own(task).ask.write('secret'),
    'a send': (task) => own(task).send.write('secret'),
    'an item': (task) => own(task).ask.put('secret'),
    'a reminder': (task) => own(task).ask.remind('secret'),
    'a request id': (task) => own(task).ask.read(undefined, { requestId: 'secret' }),
  };

  it.each(Object.entries(WRITES))('cannot bring the entity back with %s', async (_name, work) => {
    expect([await answersAfter(work, (chat) => chat.ask.erase(0)), outcome]).toEqual([[], 'TROUPE_REVOKED']);
  });

  it('cannot do so with a call that was already waiting', async () => {
    const work = (task: Task) => own(task).ask.write('secret');
    for (const delay of [0, 2_000]) expect(await answersAfter(work, (chat) => chat.ask.erase(delay))).toEqual([]);
  });

  it('cannot overwrite the data of a later caller', async () => {
    const act = (chat: ReturnType<typeof own>) => Promise.all([chat.ask.erase(2_000), chat.ask.write('new')]);
    expect(await answersAfter((task) => own(task).ask.put('secret'), act)).toEqual(['ann: new']);
    expect(outcome).toBe('TROUPE_REVOKED');
  });

  it('can still read its entity, and change others', async () => {
    const work = async (task: Task) => task.entity(Chat, 'bob').ask.write(`[${await own(task).ask.read()}]`);
    expect(await answersAfter(work, (chat) => chat.ask.erase(0))).toEqual(['bob: []']);
  });

  it('can start the entity again if it asked for the erase', async () => {
    const work = (task: Task) =>
      own(task)
        .ask.erase(0)
        .then(() => own(task).ask.write('reset'));
    expect(await answersAfter(work, async () => {})).toEqual(['ann: reset']);
  });
});

describe('other background work', () => {
  const work = (task: Task) => own(task).ask.write('partial');

  it('saves a partial result after it was cancelled', async () => {
    expect(await answersAfter(work, (chat) => chat.ask.cancel())).toEqual(['ann: partial']);
  });

  it('changes an entity that was erased before it began', async () => {
    const act = (chat: ReturnType<typeof own>) => {
      finish = work;
      return chat.ask.erase(0).then(() => chat.ask.prompt());
    };
    expect(await answersAfter(() => {}, act)).toEqual(['ann: partial']);
  });
});

const Emails = defineQueue<string>(import.meta, 'Emails');
const Profile = defineEntity(import.meta, 'Profile', {
  init: () => ({ address: '' }),
  hooks: { activated: (state) => void (state.address = '1 High Street') },
  on: {
    close(_state, _none: undefined, ctx) {
      enqueue(ctx, Emails, 'closed');
      ctx.erase();
    },
  },
});

it('runs no hook of an erased entity to resend its job, or to look for a set-aside message', async () => {
  const storage = memoryStore();
  async function main() {
    const system = await createSystem();
    return { system, app: await start(system, { entities: [Profile], queues: [Emails], storage }) };
  }
  await simulateProcesses({ processes: { main } }, async (world) => {
    await world.whenUp('main');
    await world.call('main', ({ system }) => system.entity(Profile, 'ann').ask.close());
    world.kill('main');
    await world.start('main');
    await world.sleep(5_000);
    await world.call('main', async ({ app: { entities, queues } }) => {
      expect(await entities.discard(Profile, 'ann', '00000001-00000001')).toBe(false);
      expect([await Array.fromAsync(entities.keys(Profile)), (await queues.stats(Emails)).depth]).toEqual([[], 1]);
    });
  });
});
