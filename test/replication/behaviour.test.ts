/** What Raft, Paxos and PBFT promise alike. Each member runs in a simulated process, in virtual time. */
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import type { ProcessWorld } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { type Handle, protocols } from './protocols.fixture.ts';

sampleMatrix();

type World = ProcessWorld<Record<string, Handle>, undefined>;

const patiently = { timeout: 30_000 };
const kindOf = (call: () => Promise<unknown>): Promise<unknown> =>
  call().then(
    () => 'no error',
    (error) => error.kind,
  );

/** Starts a process with other start-up code, returns its error, and leaves the process down. */
async function failureOf(
  world: World,
  member: string,
  main: (process: { readonly name: string }) => Promise<Handle>,
): Promise<{ readonly code?: string; readonly message?: string }> {
  let failure = {};
  await world.upgrade(member, (process) => main(process).catch((error) => (failure = error)));
  world.kill(member);
  return failure;
}

describe.each(Object.entries(protocols))('%s', (name, { members, position, leaderEvent, start }) => {
  const main =
    (version: 1 | 2, acceptMachine = false) =>
    async (process: { readonly name: string }): Promise<Handle> => {
      const cluster = nats({ servers: '127.0.0.1:4222', name: 'test', process: process.name });
      return await start(await createSystem({ cluster }), version, acceptMachine);
    };

  /** Runs a scenario on a group whose list is ['first']. `client` does not lead. */
  function test(title: string, scenario: (world: World, leader: string, client: string) => Promise<void>): void {
    it(title, { timeout: 60_000 }, async () => {
      await simulateProcesses({ processes: replicas(members, main(1)) }, async (world) => {
        await allUp(world);
        await append(world, 'a', 'first');
        const leader = await world.call('a', async (handle) => (await handle.status()) && (handle.leader as string));
        await scenario(world, leader, members.find((member) => member !== leader) as string);
      });
    });
  }

  const append = (world: World, at: string, item: string) =>
    world.call(at, (handle) => handle.propose(item, patiently), patiently);
  const read = (world: World, at: string) => world.call(at, (handle) => handle.read('all', patiently), patiently);

  test('applies each command once while the leader is killed, and keeps it through a power loss', async (world, leader, client) => {
    const items = Array.from({ length: 20 }, (_, at) => `${at}`);
    for (const [at, item] of items.entries()) {
      const appending = append(world, client, item);
      if (at === 10) await world.sleep(2).then(() => world.kill(leader));
      expect(await appending).toBe(at + 2);
    }
    for (const member of members) world.kill(member, { powerLoss: true });
    await Promise.all(members.map(world.start));
    for (const member of members) expect(await read(world, member)).toEqual(['first', ...items]);
  });

  test('settles an unknown outcome with a read on the same handle', async (world, _leader, client) => {
    await append(world, client, 'second');
    for (const member of members) world.disk(member).slow(400);
    const outcome = await world.call(client, (handle) => kindOf(() => handle.propose('rent', { timeout: 50 })));
    expect(outcome).toBe('outcome-unknown');
    if (!(await read(world, client)).includes('rent')) await append(world, client, 'rent');
    await world.sleep(3_000);
    expect(await read(world, client)).toEqual(['first', 'second', 'rent']);
  });

  test('answers reads while later commands keep timing out', async (world, _leader, client) => {
    await append(world, client, 'second');
    for (const member of members) world.disk(member).slow(60);
    let isRead = false;
    const reading = world.sleep(100).then(() => read(world, client).finally(() => (isRead = true)));
    for (let count = 0; !isRead; count++) {
      expect(count).toBeLessThan(200);
      await world.call(client, (handle) => kindOf(() => handle.propose('hasty', { timeout: 10 })));
    }
    expect((await reading).slice(0, 2)).toEqual(['first', 'second']);
  });

  test('accepts the consistency option', async (world, _leader, client) => {
    await world.sleep(200);
    for (const consistency of ['linearizable', 'stale'] as const)
      expect(await world.call(client, (handle) => handle.read('all', { consistency }))).toEqual(['first']);
    const wrong = { consistency: 'eventual' as never };
    expect(await world.call(client, (handle) => kindOf(() => handle.read('all', wrong)))).toBe('invalid');
  });

  test('follows a query', async (world, leader, client) => {
    const following = world.call(client, async (handle) => {
      for await (const items of handle.follow(() => 'all')) if (items.length > 1) return items;
      return undefined;
    });
    await world.sleep(200);
    await append(world, leader, 'second');
    expect(await following).toEqual(['first', 'second']);
  });

  test('reports a new leader to a watcher', async (world, leader, client) => {
    const reporters = new Set<string>();
    await world.call(client, (handle) => {
      handle.watch(({ node, indication }) => indication.kind === leaderEvent && reporters.add(node));
    });
    world.kill(leader);
    await append(world, client, 'second');
    await world.sleep(200);
    expect([...reporters].sort()).toEqual(members.filter((member) => member !== leader));
  });

  test('lists a member that has been down since the handle opened', async (world) => {
    await world.stop('b');
    await world.restart('a');
    await world.sleep(500);
    const answers = await world.call('a', async (handle) =>
      [...(await handle.status())].map(([member, status]) => [member, !(status instanceof Error)]).sort(),
    );
    expect(answers).toEqual(members.map((member) => [member, member !== 'b']));
  });

  test('lets a member catch up while writes continue', async (world, leader, lagging) => {
    world.kill(lagging);
    // Paxos takes a snapshot only after the log has grown by a quarter of one.
    const write = () => append(world, leader, 'x'.repeat(500));
    for (let count = 0; count < 40; count++) await write();
    await world.start(lagging);
    for (let count = 0, lag = Number.POSITIVE_INFINITY; !(lag <= 2); count++) {
      expect(count).toBeLessThan(60);
      for (let burst = 0; burst < 4; burst++) await write();
      lag = await world.call(leader, async (handle) => {
        const statuses = await handle.status();
        const positionOf = (member: string): number => Reflect.get(statuses.get(member) ?? {}, position);
        return positionOf(leader) - positionOf(lagging);
      });
    }
  });

  test('continues without a member that has lost its store, and does not start that member', async (world, leader, lost) => {
    world.kill(lost);
    world.disk(lost).wipe();
    const { code, message } = await failureOf(world, lost, main(1));
    expect(code).toMatch(/_STORE_MISSING$/);
    expect(message).toContain(
      { raft: 'handle.replaceMember', paxos: 'handle.replaceMember', pbft: 'run bootstrap' }[name],
    );
    expect(await append(world, leader, 'second')).toBe(2);
  });

  test('starts another machine version only with acceptMachine', async (world) => {
    for (const member of members) await world.call('a', (handle) => handle.takeSnapshot?.(member));
    await Promise.all(members.map((member) => world.stop(member)));
    expect((await failureOf(world, 'a', main(2))).code).toMatch(/_(OTHER_MACHINE|FOREIGN_STORE)$/);
    await Promise.all(members.map((member) => world.upgrade(member, main(2, true))));
    await append(world, 'a', 'second');
    await world.upgrade('a', main(2));
    expect(await read(world, 'a')).toEqual(['first', 'SECOND']);
  });

  test('gives its errors the same kinds', async (world, _leader, client) => {
    const kinds = await world.call(client, async (handle) => [
      await kindOf(() => handle.propose((() => {}) as never)),
      await kindOf(() => handle.propose('x'.repeat(9 << 20))),
      await kindOf(() => handle.propose('x', { timeout: -1 })),
      await kindOf(() => handle.propose('x', { signal: AbortSignal.abort() })),
      await kindOf(() => handle.read('throw')),
      await handle.read('all'),
      await handle.close().then(() => kindOf(() => handle.propose('x'))),
    ]);
    expect(kinds).toEqual(['invalid', 'invalid', 'invalid', 'cancelled', 'failed', ['first'], 'closed']);
  });
});
