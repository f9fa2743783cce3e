import { execFileSync } from 'node:child_process';
import { createSystem } from 'troupe';
import { beforeEach, expect, it } from 'vitest';
import { Onlooker, request, sightings } from './fixtures/onlooker.ts';
import { onEveryHost } from './hosts.ts';

onEveryHost("an actor on the caller's thread sees no AsyncLocalStorage store", {}, (stage) => {
  beforeEach(() => void sightings.splice(0));
  const spawn = () => request.run('spawner', () => stage.system.spawn(Onlooker, undefined, { node: 'main' }));
  const expectNoStoreIn = async (...places: string[]) => {
    await stage.until(() => places.every((place) => sightings.some(([where]) => where === place)));
    expect(sightings.filter(([, store]) => store !== undefined)).toEqual([]);
  };

  it('in handlers and timers, while callers keep their own stores', async () => {
    const [one, other] = [await spawn(), await spawn()];
    const call = (name: string, ask: () => Promise<unknown>) =>
      request.run(name, () => ask().then(() => request.getStore()));
    const stores = await Promise.all([
      call('ann', () => one.ask.entering()),
      call('bob', () => other.ask.sync('sync')),
      call('cy', () => other.ask.awaiting()),
      call('dee', () => one.ask.setTimer()),
    ]);
    expect(stores).toEqual(['ann', 'bob', 'cy', 'dee']);
    await expectNoStoreIn('sync', 'before await', 'after await', 'timer');
  });

  it.each(['return', 'throw', 'promise'] as const)('that a plain handler has entered before a %s', async (end) => {
    const [one, other] = [await spawn(), await spawn()];
    for (let round = 0; round < 20; round++) {
      one.tell.enteringSync(end);
      one.tell.sync('same actor');
      other.tell.sync('other actor');
    }
    await Promise.all([one.ask.sync('last'), other.ask.sync('last')]);
    await expectNoStoreIn('same actor', 'other actor');
  });

  it('in init and hooks', async () => {
    const actor = await spawn();
    await request.run('ann', () => actor.ask.fail()).catch(() => {});
    await actor.ask.sync('restarted already');
    await request.run('bob', () => stage.system.stop(actor));
    await expectNoStoreIn('init', 'started', 'restarted', 'stopped');
  });

  it('in abort listeners and streams', async () => {
    const actor = await spawn();
    const controller = new AbortController();
    const asked = request.run('ann', () => actor.ask.cancelled(undefined, { signal: controller.signal }));
    await expectNoStoreIn('waiting');
    request.run('bob', () => controller.abort());
    await expect(asked).rejects.toMatchObject({ code: 'TROUPE_ASK_CANCELLED' });
    await request.run('cy', () => actor.stream.stream(undefined, { credit: 1 }).next());
    await request.run('dee', () => stage.system.stop(actor));
    await expectNoStoreIn('abort listener', 'step', 'finally');
  });
});

it('an actor does not see the store of the code that created its system', async () => {
  sightings.splice(0);
  await using system = await request.run('creator', () => createSystem());
  await (await system.spawn(Onlooker)).ask.awaiting();
  expect(sightings.map(([, store]) => store)).toEqual([undefined, undefined, undefined, undefined]);
});

it.each([[[]], [['--no-async-context-frame']]])(
  'an actor does not see the store of the request that imported Troupe, with flags %j',
  (flags) => {
    const program = `
      const request = new (require('node:async_hooks').AsyncLocalStorage)();
      request.run('importer', async () => {
        const { createSystem, defineActor } = require('troupe');
        const on = {
          enter: () => request.enterWith('handler'),
          sync: () => request.getStore(),
          async later(_state, _payload, ctx) {
            await null;
            ctx.self.tell.fromSelf();
            return request.getStore();
          },
          fromSelf: (state, _payload, ctx) => void (state.isFromSelf = ctx.sender === ctx.self),
          state: (state) => state,
        };
        await using system = await createSystem();
        const actor = await system.spawn(defineActor({ url: 'test:' }, 'A', { init: () => ({}), on }));
        actor.tell.enter();
        console.log(await actor.ask.sync(), await actor.ask.later(), await actor.ask.state());
      });`;
    const output = execFileSync(process.execPath, [...flags, '--input-type=commonjs', '--eval', program], {
      cwd: import.meta.dirname,
      env: { ...process.env, FORCE_COLOR: '0' },
      encoding: 'utf8',
    });
    expect(output).toBe('undefined undefined { isFromSelf: true }\n');
  },
);
