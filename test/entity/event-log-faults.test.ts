/** Follows event logs and views in the simulator, while threads and processes crash and entities move. */

import { createSystem, isTroupeError, type System } from 'troupe';
import { followEvents, followView, openEntityStore, startEntities } from 'troupe/entity';
import { nats } from 'troupe/nats';
import type { ProcessWorld } from 'troupe/sim';
import { expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { replicas, simulateActors, simulateProcesses } from '../simulate.ts';
import { Room } from './fixtures/room.ts';

const KEYS = ['a', 'b', 'c'];
const LINES = Array.from({ length: 12 }, (_, index) => `${index}`);
const CLUSTER = { servers: '127.0.0.1:4222', name: 'rooms', peerTimeout: 1_000, evictAfter: 1_500 } as const;
const FAULTS = {
  processes: { gapMax: 400, lengthMax: 2_000 },
  threads: { delayMax: 6 },
  disk: { failurePerMille: 50 },
};
const DEPLOYMENTS = [
  { store: 'directory', processes: ['p'], seeds: 40 },
  { store: 'shared', processes: ['p', 'q'], seeds: 20 },
  { store: 'raft', processes: ['p', 'q', 'r'], seeds: 8 },
];

type World = ProcessWorld<Record<string, System>>;

/** Repeats a request on any process. It has no timeout, so a follower that hangs fails the run. */
async function repeat(world: World, request: (system: System) => Promise<unknown>): Promise<void> {
  for (; ; await world.sleep(100)) {
    try {
      return void (await world.call(world.pick('process', world.processes), request, { timeout: 1e6 }));
    } catch (error) {
      if (!isTroupeError(error) || error.code.includes('CURSOR')) throw error;
    }
  }
}

async function write(world: World, key: string): Promise<void> {
  for (const line of LINES) {
    await world.sleep(world.choose('pause', 300));
    await repeat(world, (system) => system.entity(Room, key).ask.say(key + line, { requestId: line }));
  }
}

async function read(world: World, key: string): Promise<void> {
  const seen: string[] = [];
  let after: string | undefined;
  while (seen.length < LINES.length) {
    const cutAt = Math.min(seen.length + 1 + world.choose('events before a cut', 12), LINES.length);
    await repeat(world, async (system) => {
      if (seen.length >= cutAt) return;
      for await (const { cursor, event } of followEvents(system.entity(Room, key), { after })) {
        after = cursor;
        if (seen.push(event) >= cutAt) return;
      }
    });
  }
  expect(seen).toEqual(LINES.map((line) => key + line));
}

function view(world: World, key: string): Promise<void> {
  return repeat(world, async (system) => {
    let last = -1;
    for await (const count of followView(system.entity(Room, key), 'count')) {
      expect(count).toBeGreaterThan(last);
      if ((last = count) === LINES.length) return;
    }
    expect.unreachable();
  });
}

it.each(
  DEPLOYMENTS.flatMap((each) => Array.from({ length: repetitions(each.seeds) }, (_, seed) => ({ ...each, seed }))),
)('delivers every event once and in order on a $store store (seed $seed)', async ({ store, processes, seed }) => {
  const shared = { ...(await openEntityStore(undefined as never, 'memory')), isExclusive: false };
  const main = async ({ name }: { readonly name: string }): Promise<System> => {
    const cluster = processes.length > 1 && { cluster: nats({ ...CLUSTER, process: name }) };
    const system = await createSystem({ nodes: cluster ? 1 : 2, askTimeout: 2_000, ...cluster });
    const storage = store === 'shared' ? shared : { directory: 'data' };
    await startEntities(system, { entities: [Room], storage, ...(store === 'raft' && { processes }) });
    return system;
  };
  await simulateProcesses(
    { seed, processes: replicas(processes, main), faults: FAULTS, safetyTicks: 3_000, livenessTicks: 60_000 },
    (world) => Promise.all(KEYS.flatMap((key) => [write, read, view].map((client) => client(world, key)))),
  );
});

it("gives a slow reader no other entity's events after their thread has restarted", async () => {
  await simulateActors({ nodes: 1, livenessTicks: 60_000 }, async (system, world) => {
    await startEntities(system, { entities: [Room], storage: 'memory' });
    const [mine, other] = [system.entity(Room, 'mine'), system.entity(Room, 'other')];
    await Promise.all([mine.ask.say('mine 1'), other.ask.say('other 1')]);
    await using slow = followEvents(mine);
    await slow.next();
    world.crash(await mine.ask.where());
    await world.sleep(2_000);
    await using later = followEvents(other);
    await later.next();
    await Promise.all([mine.ask.say('mine 2'), other.ask.say('other 2')]);
    expect([(await slow.next()).value.event]).toEqual(['mine 2']);
    const moving = slow.next();
    await system.addNode('added');
    await system.removeNode('n1');
    await mine.ask.say('mine 3');
    expect([(await moving).value.event, await mine.ask.where()]).toEqual(['mine 3', 'added']);
  });
});
