/** Tests a definition whose only host has lost its store. All times are virtual. */

import { createSystem } from 'troupe';
import { defineEntity, type EntityStore, openEntityStore, start } from 'troupe/entity';
import { nats } from 'troupe/nats';
import type { SimulatedProcess } from 'troupe/sim';
import { expect, it } from 'vitest';
import { allUp, simulateProcesses } from '../simulate.ts';

const spec = { init: () => ({ count: 0 }), on: { add: (state: { count: number }) => ++state.count } };
const Common = defineEntity(import.meta, 'Common', spec);
const Rare = defineEntity(import.meta, 'Rare', spec);

it('keeps the calls waiting until the host has its store again', { timeout: 60_000 }, async () => {
  const database = await openEntityStore(undefined as never, 'memory');
  let cutOff: string | undefined;
  async function main({ name, sleep }: SimulatedProcess) {
    const system = await createSystem({
      nodes: 'inline',
      cluster: nats({ servers: 'nats.invalid', name: 'shop', process: name }),
    });
    const travel = () => sleep(1).then(() => name === cutOff && Promise.reject(new Error('connection reset')));
    const storage: EntityStore = {
      ...database,
      claim: (shards) => travel().then(() => database.claim(shards)),
      save: (changes) => travel().then(() => database.save(changes)),
    };
    await start(system, { entities: name === 'a' ? [Common] : [Common, Rare], storage });
    return system;
  }
  await simulateProcesses({ processes: { a: main, b: main } }, async (world) => {
    const add = (timeout: number) =>
      world.call('a', (system) => system.entity(Rare, '').ask.add(undefined, { timeout })).catch(({ code }) => code);
    await allUp(world);
    await world.sleep(3_000);
    cutOff = 'b';
    expect(await add(500)).toBe('TROUPE_ENTITY_STORE_UNAVAILABLE');
    await world.sleep(6_000);
    world.after(2_000, () => (cutOff = undefined));
    expect(await Promise.all([add(500), world.sleep(50).then(() => add(5_000))])).toEqual(['TROUPE_ASK_TIMEOUT', 1]);
  });
});
