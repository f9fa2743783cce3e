/** A restored system does things in the same order as the original. */

import type { RefOf, System, SystemSnapshot } from 'troupe';
import type { ActorWorld } from 'troupe/sim';
import { decodeSnapshot, encodeSnapshot } from 'troupe/snapshot';
import { expect, it } from 'vitest';
import { simulateActors } from '../simulate.ts';
import { Journal, news, Reporter, stops } from './fixtures/orderly.ts';

type ReporterRef = RefOf<typeof Reporter>;
type Step<T> = (system: System, world: ActorWorld) => Promise<T>;

const reporter = async (system: System, name: string): Promise<ReporterRef> =>
  (await system.whereis(name)) as ReporterRef;
const journal = async (system: System) => (await system.whereis('journal')) as RefOf<typeof Journal>;
const spawn = async (system: System, name: string, node = 'n1'): Promise<ReporterRef> =>
  await system.spawn(Reporter, await journal(system), { name, node });

/** Spawns a, b and c, and returns them in the order c, a, b. */
async function shuffled(system: System, nodes = ['n1', 'n1', 'n1']): Promise<ReporterRef[]> {
  const all: ReporterRef[] = [];
  for (const [at, name] of ['a', 'b', 'c'].entries()) all.push(await spawn(system, name, nodes[at]));
  return [...all.slice(2), ...all.slice(0, 2)];
}

const written: Step<string[]> = async (system, world) => {
  await world.sleep(1_000);
  return await (await journal(system)).ask.take();
};

/** Takes a snapshot after `build`, and returns the result of `observe` in a system that is restored from it. */
async function afterRestore<T>(build: Step<unknown>, observe: Step<T>): Promise<T> {
  let from: SystemSnapshot | undefined;
  let result: T | undefined;
  await simulateActors({ nodes: 2 }, async (system, world) => {
    await system.spawn(Journal, undefined, { name: 'journal', node: 'n1' });
    await build(system, world);
    // The spread makes `encodeSnapshot` write the records again.
    from = decodeSnapshot(encodeSnapshot({ ...(await system.snapshot()) }));
  });
  await simulateActors({ nodes: 2, from: from as SystemSnapshot }, async (system, world) => {
    result = await observe(system, world);
  });
  return result as T;
}

it.each(['main', 'n1'])('keeps the start order of the children of a supervisor on %s', async (node) => {
  const nodes = ['n2', 'n1', 'main', 'n2', 'main', 'n1', 'n1', 'n2'];
  const names = await afterRestore(
    async (system) => {
      const parent = await spawn(system, 'parent', node);
      for (const [at, where] of nodes.entries()) await parent.ask.child([`child${at}`, where]);
      await system.stop(await reporter(system, 'child2'));
    },
    async (system) => await (await reporter(system, 'parent')).ask.children(),
  );
  expect(names).toEqual([0, 1, 3, 4, 5, 6, 7].map((at) => `child${at}`));
});

it('encodes the orders so that the decoded snapshot equals the original', async () => {
  await simulateActors({ nodes: 2 }, async (system) => {
    await system.spawn(Journal, undefined, { name: 'journal', node: 'n1' });
    for (const each of await shuffled(system, ['n2', 'main', 'n1'])) await each.ask.subscribe();
    const snapshot = { ...(await system.snapshot()) };
    expect({ ...decodeSnapshot(encodeSnapshot(snapshot)) }).toEqual(snapshot);
  });
});

it('stops top-level actors in reverse start order', async () => {
  await afterRestore(
    async (system) => {
      // Each outlives the next, which has its ref.
      let previous: unknown = await journal(system);
      for (const node of ['n2', 'main', 'n1'])
        previous = await system.spawn(Reporter, previous as never, { name: node, node });
    },
    async (system) => {
      stops.length = 0;
      await system.drain();
    },
  );
  expect(stops).toEqual(['n1', 'main', 'n2']);
});

it("keeps the order of the receptionist's lists", async () => {
  const lists = await afterRestore(
    async (system, world) => {
      const all = await shuffled(system, ['main', 'n1', 'n2']);
      for (const each of all) await each.ask.offer('one');
      for (const each of all.reverse()) await each.ask.offer('two');
      await world.sleep(10);
    },
    (system) => Promise.all(['one', 'two'].map(async (key) => (await system.find(key)).map(({ name }) => name).join())),
  );
  expect(lists).toEqual(['c,a,b', 'b,a,c']);
});

it('keeps the order of subscribers', async () => {
  const lines = await afterRestore(
    async (system) => {
      for (const each of await shuffled(system)) await each.ask.subscribe();
    },
    (system, world) => {
      system.publish(news, 'hello');
      return written(system, world);
    },
  );
  expect(lines).toEqual(['c hello', 'a hello', 'b hello']);
});

it.each(['n1', 'n2'])('keeps the order of the monitors of an actor on %s', async (node) => {
  const lines = await afterRestore(
    async (system) => {
      const target = await spawn(system, 'target', node);
      for (const each of await shuffled(system)) await each.ask.monitor(target);
    },
    async (system, world) => {
      await system.stop(await reporter(system, 'target'));
      return await written(system, world);
    },
  );
  expect(lines).toEqual(['c down', 'a down', 'b down']);
});

it('keeps the order of watches', async () => {
  const lines = await afterRestore(async (system, world) => {
    for (const each of await shuffled(system)) await each.ask.watch('key');
    await written(system, world);
  }, written);
  expect(lines).toEqual(['c listed', 'a listed', 'b listed']);
});

it('keeps the order of timers that are due together', async () => {
  const lines = await afterRestore(async (system) => {
    await Promise.all((await shuffled(system)).map((each) => each.ask.after([500, 'due'])));
  }, written);
  expect(lines).toEqual(['c due', 'a due', 'b due']);
});

it("keeps the positions of timers' messages in a mailbox", async () => {
  const lines = await afterRestore(
    async (system, world) => {
      const a = await spawn(system, 'a');
      await a.ask.after([150, 'second']);
      await a.ask.after([50, 'first']);
      await a.ask.every(100);
      a.tell.sleep(10_000);
      await world.sleep(175);
      a.tell.report('told');
      await world.sleep(50);
      a.tell.report('last');
      await world.sleep(5);
    },
    async (system, world) => {
      await world.sleep(20);
      return await (await journal(system)).ask.take();
    },
  );
  expect(lines).toEqual(['first', 'tick', 'second', 'told', 'tick', 'last'].map((what) => `a ${what}`));
});

it('does not reuse the name of a timer that has fired', async () => {
  let stale = '';
  const lines = await afterRestore(
    async (system, world) => {
      stale = await (await spawn(system, 'a')).ask.after([1, 'old']);
      await written(system, world);
    },
    async (system, world) => {
      const a = await reporter(system, 'a');
      await a.ask.after([100, 'new']);
      await a.ask.cancel(stale);
      return await written(system, world);
    },
  );
  expect(lines).toEqual(['a new']);
});
