import { createSystem } from 'troupe';
import { type DhtStore, start } from 'troupe/dht';
import { nats } from 'troupe/nats';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';

const processes = ['a', 'b', 'c'];
/** The milliseconds that 64 KiB take at 8 Mbit/s. */
const SLOWNESS = 66;

async function main({ name }: { name: string }): Promise<DhtStore> {
  const cluster = nats({ servers: '127.0.0.1:4222', name: 'shop', process: name });
  return await start(await createSystem({ cluster }), { processes, storage: 'memory' });
}

it('writes 5 MB to a replica on a slow link, without repeats that make later writes time out', () =>
  simulateProcesses({ processes: replicas(processes, main), seed: 1 }, async (world) => {
    await allUp(world);
    await world.sleep(2_500);
    world.broker.slow('b', SLOWNESS);
    const outcomes = await world.call('a', (store) =>
      Promise.allSettled(Array.from({ length: 50 }, (_, key) => store.put(`${key}`, 'x'.repeat(100_000), { w: 3 }))),
    );
    expect(outcomes.filter(({ status }) => status === 'rejected')).toEqual([]);
  }));
