/** A Raft key-value store on disk, with one member in each of three processes. */
import { createSystem } from 'troupe';
import { type Call, checkLinearizability, HistoryRecorder, keyValue } from 'troupe/check';
import { nats } from 'troupe/nats';
import { isTroupeError } from 'troupe/protocol';
import { KeyValueStore, start } from 'troupe/raft';
import { defineProcessSimulation, type ProcessWorld } from 'troupe/sim';
import { Store } from './definitions.fixture.ts';

export async function main({ name }: { readonly name: string }): Promise<KeyValueStore> {
  const cluster = nats({ servers: '127.0.0.1:4222', name: 'shop', process: name });
  const system = await createSystem({ nodes: 1, cluster });
  const storage = { directory: './data', create: true };
  return new KeyValueStore(await start(system, { machine: Store, processes: ['a', 'b', 'c'], node: 'n1', storage }));
}

type World = ProcessWorld<Record<'a' | 'b' | 'c', KeyValueStore>, HistoryRecorder<Call>>;

const KEYS = ['x', 'y'];

/** Performs one operation and records it. Resolves with whether it succeeded. */
async function operate(world: World, client: string, call: Call & { readonly key: string }): Promise<boolean> {
  const { f, key, value } = call;
  const request = async (store: KeyValueStore) =>
    f === 'put' ? void (await store.put(key, value as number)) : ((await store.get(key))?.value ?? null);
  world.observed.invoke(client, call);
  try {
    world.observed.ok(client, await world.call(world.pick('process', world.processes), request, { timeout: 2_000 }));
    world.completed();
    return true;
  } catch (error) {
    if (!isTroupeError(error)) throw error;
    world.observed.record({ type: error.code === 'TROUPE_SIM_NOT_DELIVERED' ? 'fail' : 'info', process: client });
    return false;
  } finally {
    await world.sleep(50 + world.choose('pause', 200));
  }
}

export default defineProcessSimulation({
  name: 'raft-store',
  observed: () => new HistoryRecorder<Call>(),
  processes: { a: main, b: main, c: main },
  safetyTicks: 8_000,
  async run(world) {
    let value = 0;
    async function client(name: string): Promise<void> {
      while (!world.isHealed) {
        const key = world.pick('key', KEYS);
        await operate(
          world,
          name,
          world.choose('puts', 2) === 0 ? { f: 'get', key } : { f: 'put', key, value: ++value },
        );
      }
      for (const key of KEYS) while (!(await operate(world, name, { f: 'get', key })));
    }
    await Promise.all(['c1', 'c2'].map(client));
  },
  finally: { linearizable: ({ observed }) => checkLinearizability(observed.history(), keyValue()).verdict === 'ok' },
  sometimes: { 'a process loses power': ({ exits }) => exits.some(({ reason }) => reason === 'power-loss') },
});
