/** An actor keeps its state when its handler passes on an error that a service expected. */

import type { RefOf } from 'troupe';
import * as dht from 'troupe/dht';
import * as entity from 'troupe/entity';
import * as lock from 'troupe/lock';
import * as raft from 'troupe/raft';
import { expect, it } from 'vitest';
import { simulateActors } from '../simulate.ts';
import { Front, Stock, Store } from './fixtures/front.ts';

const nodes = ['n1', 'n2', 'n3'];

async function expectToSurvive(front: RefOf<typeof Front>, fail: () => Promise<unknown>, error: object): Promise<void> {
  const before = await front.ask.count();
  await expect(fail()).rejects.toMatchObject(error);
  expect(await front.ask.count()).toBe(before + 1);
}

it("an entity's error, also from a stream", () =>
  simulateActors({ nodes: 2 }, async (system) => {
    await using _ = await entity.start(system, { entities: [Stock], storage: 'memory' });
    const front = await system.spawn(Front);
    await expectToSurvive(front, () => front.ask.entity(), { message: 'Out of stock.' });
    await expectToSurvive(front, () => front.ask.entityStream(), { message: 'Out of stock.' });
  }));

it('an entity rejects ctx.later, and names its own way', () =>
  simulateActors({ nodes: 1 }, async (system) => {
    await using _ = await entity.start(system, { entities: [Stock], storage: 'memory' });
    await expect(system.entity(Stock, 'tea').ask.later()).rejects.toMatchObject({
      code: 'TROUPE_NOT_IN_HANDLER',
      message: expect.stringContaining('ctx.background()'),
    });
  }));

it('a lock that is not free in time', () =>
  simulateActors({ nodes: 3 }, async (system) => {
    await using locks = await lock.start(system);
    await using _ = await locks.lock('taken');
    const front = await system.spawn(Front);
    await expectToSurvive(front, () => front.ask.lock(), { kind: 'timeout' });
  }));

it('a value that is too large for the DHT', () =>
  simulateActors({ nodes: 3 }, async (system) => {
    await using _ = await dht.start(system, { nodes });
    const front = await system.spawn(Front);
    await expectToSurvive(front, () => front.ask.dht(), { kind: 'invalid' });
  }));

it("Raft's rejection of a command, but not a write with an unknown outcome", () =>
  simulateActors({ nodes: 3 }, async (system, world) => {
    await using _ = await raft.start(system, { machine: Store, nodes, storage: 'memory' });
    const front = await system.spawn(Front, undefined, { node: 'main' });
    await expectToSurvive(front, () => front.ask.raft(404), { code: 'TROUPE_RAFT_REFUSED' });
    for (const node of nodes) world.pause(node, 1_000);
    await expect(front.ask.raftWrite(undefined, { timeout: 100 })).rejects.toMatchObject({
      code: 'TROUPE_ASK_TIMEOUT',
    });
    expect(await front.ask.count()).toBe(1);
    await world.sleep(2_000);
  }));
