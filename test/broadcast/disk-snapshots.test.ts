import { createSystem } from 'troupe';
import { durableCausal } from 'troupe/broadcast';
import { nats } from 'troupe/nats';
import { type AnyShape, type Core, stack } from 'troupe/protocol';
import { defineService } from 'troupe/service';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';

/** Counts deliveries, and takes a checkpoint after each, so that the logs keep only what some member lacks. */
const counter: Core<AnyShape> = {
  name: 'counter',
  init: () => ({ count: 0 }),
  step(state, event, out) {
    if (event.kind === 'request' && event.request === 'get') out.reply(event.id, state.count);
    else if (event.kind === 'request') out.request({ kind: 'broadcast', message: 1 }, event.id ?? undefined);
    else if (event.kind === 'replied') out.reply(event.token, event.reply.kind);
    else if (event.kind === 'indication') {
      const { kind, index, state: saved } = event.indication;
      if (kind === 'restore') state.count = saved;
      if (kind === 'deliver') out.request({ kind: 'checkpoint', index, state: ++state.count });
    }
  },
};
export const Counter = defineService(import.meta, 'Counter', stack(counter, durableCausal()));

const processes = ['a', 'b', 'c'];
const main = async ({ name }: { name: string }) => {
  const system = await createSystem({
    cluster: nats({ servers: 'broker:4222', name: 'test', process: name }),
  });
  return { system, handle: await Counter.start(system, { processes, storage: { directory: '/data', join: true } }) };
};

it.each([0, 1, 2])('storage.join merges accepted disk snapshots from different moments (seed %i)', async (seed) => {
  await simulateProcesses({ processes: replicas(processes, main), seed, safetyTicks: 100_000 }, async (world) => {
    const everywhere = async (request: string) => {
      const calls = processes.map((member) => world.call(member, ({ handle }) => handle.request(request, { member })));
      return await Promise.all(calls).finally(() => world.sleep(1_000));
    };
    await allUp(world);
    const copies = [];
    for (const name of processes) {
      await everywhere('add');
      copies.push({ name, copy: world.disk(name).copy('/data') });
    }
    await everywhere('add');
    for (const name of processes) world.kill(name);
    for (const { name, copy } of copies) {
      world.disk(name).replace(copy);
      await world.disk(name).remove(`/data/${name}/group.json`);
    }
    await Promise.all(processes.map(world.start));
    await world.sleep(10_000);
    expect(await everywhere('add')).toEqual(['accepted', 'accepted', 'accepted']);
    expect(await everywhere('get')).toEqual([12, 12, 12]);
    expect(await world.call('a', ({ system }) => system.health())).toMatchObject({ isHealthy: true });
  });
});
