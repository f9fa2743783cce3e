/** Tests a host that has lost its store. All times are virtual. */

import { createSystem } from 'troupe';
import { defineEntity, type EntityStore, openEntityStore, start } from 'troupe/entity';
import { nats } from 'troupe/nats';
import type { SimulatedProcess } from 'troupe/sim';
import { expect, it } from 'vitest';
import { allUp, simulateProcesses } from '../simulate.ts';

const spec = { init: () => ({ count: 0 }), on: { add: (state: { count: number }) => ++state.count } };
const Common = defineEntity(import.meta, 'Common', spec);
const Rare = defineEntity(import.meta, 'Rare', spec);

/** Only `b` lists `Rare`. Each of its writes first awaits `fault`. */
async function hosts(ofA: (typeof Common)[], fault: () => unknown, nodes: 'inline' | number = 'inline') {
  const database = await openEntityStore(undefined as never, 'memory');
  async function main({ name, sleep }: SimulatedProcess) {
    const system = await createSystem({
      nodes,
      cluster: nats({ servers: 'nats.invalid', name: 'shop', process: name }),
    });
    const travel = () => sleep(1).then(() => name === 'b' && fault());
    const storage: EntityStore = {
      ...database,
      claim: (shards) => travel().then(() => database.claim(shards)),
      save: (changes) => travel().then(() => database.save(changes)),
    };
    await start(system, { entities: name === 'a' ? ofA : [Common, Rare], storage });
    return system;
  }
  return { processes: { a: main, b: main } };
}

it('keeps the calls waiting until the host has its store again', { timeout: 60_000 }, async () => {
  let isCutOff = false;
  const fault = () => isCutOff && Promise.reject(new Error('connection reset'));
  await simulateProcesses(await hosts([Common], fault), async (world) => {
    const add = (timeout: number) =>
      world.call('a', (system) => system.entity(Rare, '').ask.add(undefined, { timeout })).catch(({ code }) => code);
    await allUp(world);
    await world.sleep(3_000);
    isCutOff = true;
    expect(await add(500)).toBe('TROUPE_ENTITY_STORE_UNAVAILABLE');
    await world.sleep(6_000);
    world.after(2_000, () => (isCutOff = false));
    expect(await Promise.all([add(500), world.sleep(50).then(() => add(5_000))])).toEqual(['TROUPE_ASK_TIMEOUT', 1]);
  });
});

it('gives up the shards that it was claiming again when its store hung', async () => {
  let hang: Promise<void> | undefined;
  await simulateProcesses(await hosts([Common], () => hang, 1), async (world) => {
    await allUp(world);
    await world.sleep(2_000);
    hang = world.sleep(20_000);
    // `b` needs new claims to move shards to its new node.
    await world.call('b', (system) => system.addNode('added'));
    // An earlier call could be in a save that hangs, and would have an unknown outcome.
    await world.sleep(8_000);
    const counts = await world.call('a', (system) =>
      Promise.all(
        Array.from({ length: 100 }, (_, key) => system.entity(Common, `${key}`).ask.add(undefined, { timeout: 7_000 })),
      ),
    );
    expect(new Set(counts)).toEqual(new Set([1]));
    await hang;
  });
});
