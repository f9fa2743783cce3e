import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { attach } from 'troupe/raft';
import { defineProcessSimulation, RandomChooser, runProcesses } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { Store } from './definitions.fixture.ts';
import raftStore, { main } from './raft-store.fixture.ts';

describe('a Raft store on the disks of three processes', { timeout: 60_000 }, () => {
  it('keeps its acknowledged writes when each process is killed, and when all lose power', async () => {
    const killing = defineProcessSimulation({
      ...raftStore,
      faults: false,
      async run(world) {
        await Promise.all(world.processes.map(world.whenUp));
        for (const process of world.processes) {
          await world.call(process, (store) => store.put(process, 'written'));
          world.kill(process);
          await world.start(process);
        }
        await world.call('a', (store) => store.put('last', 'written'));
        for (const process of world.processes) world.kill(process, { powerLoss: true });
        await Promise.all(world.processes.map(world.start));
        const { entries } = await world.call('b', (store) => store.range({}));
        expect(entries.map(({ key }) => key)).toEqual(['a', 'b', 'c', 'last']);
      },
    });
    const { violation, exits } = await runProcesses(killing, new RandomChooser(0));
    expect([violation, exits.length]).toEqual([undefined, 6]);
  });

  it('reports a member that has been down since the handle opened as unavailable, and a wrong name as invalid', async () => {
    const kinds: unknown[] = [];
    const restarting = defineProcessSimulation({
      ...raftStore,
      faults: false,
      async run(world) {
        await Promise.all(world.processes.map(world.whenUp));
        await world.stop('a');
        await world.restart('b');
        for (const node of ['a', 'z']) {
          const reading = world.call('b', (store) => store.get('x', { consistency: 'stale', node, timeout: 500 }));
          kinds.push(await reading.catch((error) => error.kind));
        }
      },
    });
    const { violation } = await runProcesses(restarting, new RandomChooser(0));
    expect([violation, kinds]).toEqual([undefined, ['unavailable', 'invalid']]);
  });

  it('reports a member that was down during attach as unavailable', async () => {
    let kind: unknown;
    const client = ({ name }: { readonly name: string }) =>
      createSystem({ cluster: nats({ servers: '127.0.0.1:4222', name: 'shop', process: name }) });
    const attaching = defineProcessSimulation({
      name: 'attaching',
      processes: { a: main, b: main, c: main, client },
      faults: false,
      async run(world) {
        await Promise.all(world.processes.map(world.whenUp));
        await world.stop('a');
        kind = await world.call('client', async (system) => {
          const handle = await attach(system, { machine: Store });
          return await handle.takeSnapshot('a').catch((error) => error.kind);
        });
      },
    });
    const { violation } = await runProcesses(attaching, new RandomChooser(0));
    expect([violation, kind]).toEqual([undefined, 'unavailable']);
  });

  it('stays linearizable under random faults, and no run affects a later one', async () => {
    const outcomes = [];
    for (const seed of [0, 1, 2, 0]) outcomes.push(await runProcesses(raftStore, new RandomChooser(seed)));
    expect(outcomes.map(({ violation }) => violation)).toEqual(Array(4).fill(undefined));
    expect(outcomes.at(-1)?.hash).toBe(outcomes[0]?.hash);
  });
});
