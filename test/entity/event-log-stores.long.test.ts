/** Tests event logs on the real stores. */

import { join } from 'node:path';
import type { RuntimeOptions } from '@troupe/entity';
import { createSystem } from 'troupe';
import { followEvents, start } from 'troupe/entity';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { KEEP, Room } from './fixtures/room.ts';
import { hasPostgres, startPostgres } from './postgres.fixture.ts';

async function open(options: RuntimeOptions) {
  const system = await createSystem();
  const entities = await start(system, { entities: [Room], ...options });
  const room = system.entity(Room, 'lobby');
  const read = (after?: string) => Array.fromAsync(followEvents(room, { after, live: false }), ({ event }) => event);
  return { entities, room, read, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
}

it.each([
  ['a directory', {}],
  ['a Raft group', { nodes: { a: 'main', b: 'main', c: 'main' } }],
])('a restore of %s keeps the cursors of the backup, and rejects later ones', async (_, placement) => {
  const restore = join(testDirectory(), 'backup');
  await using original = await open({ ...placement, storage: { directory: testDirectory() } });
  const kept = await original.room.ask.say('kept');
  await original.entities.backup(restore);
  const lost = await original.room.ask.say('lost');
  await using restored = await open({ ...placement, storage: { directory: testDirectory(), restore } });
  for (const line of 'abc') {
    await expect(restored.read(lost)).rejects.toMatchObject({ code: 'TROUPE_ENTITY_CURSOR_EXPIRED' });
    await restored.room.ask.say(line);
  }
  expect(await restored.read(kept)).toEqual(['a', 'b', 'c']);
});

it.skipIf(!hasPostgres)('a log in PostgreSQL continues after a restart (needs postgres)', async () => {
  await using server = await startPostgres();
  const storage = { postgres: { connectionString: server.connectionString } };
  const lines = Array.from({ length: KEEP + 10 }, (_, index) => `${index}`);
  const first = await open({ storage });
  const cursor = await first.room.ask.log(lines).finally(first[Symbol.asyncDispose]);
  await using second = await open({ storage });
  await second.room.ask.say('last');
  expect([await second.read(cursor), await second.read()]).toEqual([['last'], [...lines, 'last'].slice(-KEEP)]);
});
