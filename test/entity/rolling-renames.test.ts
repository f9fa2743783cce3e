/** A rename that rolls through a cluster is rejected, and hosts can still list different definitions. */

import { type AnyEntityDefinition, defineEntity, startEntities } from 'troupe/entity';
import { hasNatsServer } from 'troupe/nats/testing';
import { describe, expect, it } from 'vitest';
import { newCluster, sharedBroker } from '../cluster/fixtures/systems.ts';
import { newDisk } from './fixtures/kit.ts';
import { hasPostgres } from './postgres.fixture.ts';

const define = (name: string) =>
  defineEntity(import.meta, name, { init: () => ({ count: 0 }), on: { add: (state) => ++state.count } });
const [Room, Hall] = [define('Room'), define('Hall')];
const RoomName = defineEntity({ url: `${import.meta.url}?name` }, 'Room', { init: () => ({}), on: {} });

const KEYS = Array.from({ length: 24 }, (_, index) => `${index}`);
const error = { code: 'TROUPE_ENTITY_DEFINITION_MISSING', data: { type: 'Room', added: 'Hall' } };

function cluster(servers: readonly string[], storage: Parameters<typeof startEntities>[1]['storage']) {
  const join = newCluster(servers);
  let count = 0;
  return async (entities: readonly AnyEntityDefinition[], settings?: Parameters<typeof join>[2]) => {
    const system = await join(`p${count++}`, {}, settings);
    await startEntities(system, { entities, storage });
    const add = async (definition: typeof Room) => [
      ...new Set(await Promise.all(KEYS.map((key) => system.entity(definition, key).ask.add()))),
    ];
    return { system, add };
  };
}

describe.skipIf(!hasNatsServer())('a new definition in a cluster (needs nats-server)', { timeout: 60_000 }, () => {
  const servers = sharedBroker();

  it.each([
    [{}, {}],
    [{}, { version: '2' }],
    [{ version: '1' }, { version: '2' }],
  ])('is rejected if it replaces one with data, from %o to %o', async (before, after) => {
    const start = cluster(servers, await newDisk());
    const old = await start([Room], before);
    await old.add(Room);
    await expect(start([Hall], after)).rejects.toMatchObject(error);
    expect(await old.add(Room)).toEqual([2]);
    await old.system.drain();
    await expect(start([Hall], after)).rejects.toMatchObject(error);
  });

  it('is accepted before the other kind of worker has data', async () => {
    const start = cluster(servers, await newDisk());
    const [rooms, halls] = [await start([Room]), await start([Hall])];
    expect([await rooms.add(Room), await halls.add(Hall)]).toEqual([[1], [1]]);
  });

  it('is accepted while the other kind of worker runs the same version', async () => {
    const start = cluster(servers, await newDisk());
    await (await start([Room], { version: '1' })).add(Room);
    expect(await (await start([Hall], { version: '1' })).add(Hall)).toEqual([1]);
  });

  it('is accepted beside a definition without handlers, which takes no entity from its host', async () => {
    const start = cluster(servers, await newDisk());
    const rooms = await start([Room], { version: '1' });
    await rooms.add(Room);
    const halls = await start([Hall, RoomName], { version: '2' });
    expect([await halls.add(Hall), await rooms.add(Room)]).toEqual([[1], [2]]);
    const client = await start([Room], { role: 'client' });
    await rooms.system.drain();
    // The calls wait for a host, as they do for any definition that has none.
    const waiting = client.add(Room);
    await halls.add(Hall);
    await start([Room], { version: '2' });
    expect(await waiting).toEqual([3]);
    expect(await (await start([Hall])).add(Hall)).toEqual([3]);
  });
});

describe.skipIf(!hasPostgres)('a new definition of a client (needs PostgreSQL)', { timeout: 60_000 }, () => {
  const servers = sharedBroker('PostgreSQL');

  it('is accepted in hosts only if the client also lists those with data', async () => {
    const start = cluster(servers, { postgres: { connectionString: servers[0] as string } });
    await (await start([Room])).add(Room);
    await start([Hall], { role: 'client' });
    await expect(start([Hall])).rejects.toMatchObject(error);
    const web = await start([Room, Hall], { role: 'client' });
    await start([Hall]);
    expect([await web.add(Room), await web.add(Hall)]).toEqual([[2], [1]]);
  });
});
