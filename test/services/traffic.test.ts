/** How many packets the processes of a simulated cluster publish. */
import { createSystem } from 'troupe';
import * as dht from 'troupe/dht';
import { nats } from 'troupe/nats';
import * as pbft from 'troupe/pbft';
import { expect, it } from 'vitest';
import { PbftList1 } from '../replication/protocols.fixture.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import type { Any } from './fixtures/subjects.ts';

const LONG = { timeout: 120_000 };
const namesOf = (length: number): string[] => Array.from({ length }, (_, at) => `p${at}`);

function countingSystem(name: string, counter: { published: number }) {
  const option = nats({ servers: 'broker:4222', name: 'test', process: name });
  const counting = (broker: Any): Any => ({
    newId: (length: number) => broker.newId(length),
    async connect(options: unknown) {
      const connection = await broker.connect(options);
      const publish = connection.publish.bind(connection);
      connection.publish = (...args: unknown[]) => {
        counter.published++;
        publish(...args);
      };
      return connection;
    },
  });
  const connect: typeof option.connect = (definitions, load, broker) =>
    option.connect(definitions, load, counting(broker));
  return createSystem({ cluster: { connect } });
}

it('dht: an idle process publishes a bounded number of packets, and still notices a paused peer', LONG, async () => {
  const [processes, counter] = [namesOf(12), { published: 0 }];
  const main = async ({ name }: { name: string }) =>
    dht.start(await countingSystem(name, counter), { processes, partitions: 4 });
  const { logs } = await simulateProcesses({ processes: replicas(processes, main) }, async (world) => {
    await allUp(world);
    await world.sleep(12_000);
    counter.published = 0;
    await world.sleep(20_000);
    expect(counter.published / 20 / processes.length).toBeLessThan(7);
    world.pause('p11', 20_000);
    await world.sleep(6_000);
  });
  const downs = logs.filter(({ text }) => text === 'a node of another process is down');
  expect(downs).toHaveLength(processes.length - 1);
});

it('pbft: a health check costs a few packets for each replica', LONG, async () => {
  const [processes, counter] = [namesOf(7), { published: 0 }];
  const keys = pbft.generateKeys({ nodes: processes });
  const main = async ({ name }: { name: string }) => {
    const system = await countingSystem(name, counter);
    await pbft.start(system, { machine: PbftList1, processes, keys, storage: 'memory' });
    return system;
  };
  await simulateProcesses({ processes: replicas(processes, main) }, async (world) => {
    const packetsWith = async (checks: number): Promise<number> => {
      counter.published = 0;
      const window = world.sleep(1_600);
      for (let left = checks; left > 0; left--) await world.call('p0', (system) => system.health());
      await window;
      return counter.published;
    };
    await allUp(world);
    await world.sleep(1_000);
    const idle = await packetsWith(0);
    const perCheck = ((await packetsWith(5)) - idle) / 5;
    expect(perCheck).toBeLessThan(8 * processes.length);
  });
});
