/** Saved migrations and the sweep, while hosts of a simulated cluster have two versions of a definition. */
import { memoryStore } from '@troupe/entity/extension';
import { createSystem } from 'troupe';
import { defineEntity, start } from 'troupe/entity';
import { nats } from 'troupe/nats';
import { expect, it } from 'vitest';
import { simulateProcesses } from '../simulate.ts';

const KEYS = Array.from({ length: 16 }, (_, index) => `k${index}`);

it('migrates each entity once, and sweeps only after the old host has left', async () => {
  const storage = memoryStore();
  let migrations = 0;
  const host = (version: number) => {
    const Profile = defineEntity({ url: `${import.meta.url}?${version}` }, 'Profile', {
      version,
      init: () => ({ visits: 0, code: 0 }),
      migrate: (old) => ({ ...old, code: ++migrations }),
      on: { visit: (state) => ++state.visits, code: (state) => state.code },
    });
    return async ({ name }: { name: string }) => {
      const cluster = nats({ servers: 'nats.invalid', name: 'app', process: name });
      const system = await createSystem({ cluster });
      const entities = await start(system, { entities: [Profile], storage });
      const ask = (kind: 'visit' | 'code', keys = KEYS) =>
        Promise.all(keys.map((key) => system.entity(Profile, key).ask[kind]()));
      return { ask, sweep: () => entities.migrate(Profile).catch((error: Error) => error.message) };
    };
  };
  await simulateProcesses({ processes: { old: host(1), next: host(2) } }, async (world) => {
    world.kill('next');
    await world.whenUp('old');
    await world.call('old', ({ ask }) => ask('visit', [...KEYS, 'idle']));
    await world.start('next');
    await world.sleep(5_000);
    const codes = await world.call('old', ({ ask }) => ask('code'));
    expect(await world.call('next', ({ sweep }) => sweep())).toContain('Finish the deployment');
    await world.stop('old');
    await world.sleep(5_000);
    const waiting = codes.filter((code) => code === 0).length;
    expect(waiting).toBeLessThan(KEYS.length);
    expect(await world.call('next', ({ sweep }) => sweep())).toBe(waiting + 1);
    const later = await world.call('next', ({ ask }) => ask('code'));
    expect(later.map((code, index) => codes[index] && code)).toEqual(codes);
    expect(migrations).toBe(KEYS.length + 1);
  });
});
