import { createSystem, Refusal } from 'troupe';
import { defineReplicated } from 'troupe/compose';
import { nats } from 'troupe/nats';
import { generateKeys } from 'troupe/pbft';
import { expect, expectTypeOf, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { Network, n1, n2, n3 } from './fixtures/network.ts';
import { OnPbft as RenamedOnPbft } from './fixtures/renamed.ts';
import { bank, OnBroadcast, OnPaxos, OnPbft, OnRaft, Tally, tally } from './fixtures/services.ts';

it.each([OnRaft, OnPaxos, OnPbft, OnBroadcast] as (typeof OnRaft)[])('one table runs $name', async (Bank) => {
  await using system = await createSystem({ logLevel: 'fatal' });
  const nodes = { a: 'main', b: 'main', c: 'main', d: 'main' };
  const keys = Bank.name === OnPbft.name && { keys: generateKeys({ nodes: Object.keys(nodes) }) };
  const options = { nodes, storage: { directory: testDirectory() }, ...keys };
  {
    await using handle = await Bank.start(system, options);
    const { ask } = handle;
    await ask.watch(5);
    const results = await Promise.all(Array.from({ length: 1_200 }, () => ask.add(1)));
    expectTypeOf(results).toEqualTypeOf<{ ann: number }[]>();
    expectTypeOf(ask.add).parameter(0).toEqualTypeOf<number>();
    expectTypeOf<keyof typeof ask>().toEqualTypeOf<'add' | 'fail' | 'watch' | 'balance' | 'watched'>();
    expect(results.map(({ ann }) => ann).sort((a, b) => a - b)).toEqual(results.map((_, index) => index + 1));
    await expect(ask.add(-5_000)).rejects.toEqual(new Refusal('Insufficient funds.', { balance: 1_200 }));
    await expect(ask.fail()).rejects.toMatchObject({ code: 'TROUPE_PROTOCOL_HANDLER_FAILED' });
    await expect(ask.add(new WeakMap() as never)).rejects.toMatchObject({ code: 'TROUPE_NOT_PLAIN_DATA' });
    await expect(Reflect.get(ask, 'typo')()).rejects.toMatchObject({ code: 'TROUPE_UNKNOWN_HANDLER' });
  }
  await using _restarted = await Bank.start(system, options);
  await using attached = await Bank.attach(system, { ...keys } as object);
  expect(await attached.ask.balance()).toBe(1_200);
  await attached.ask.add(1);
  expect(await attached.ask.watched()).toBe(JSON.stringify([[new Date(5), { ann: 1_201 }]]));
});

it('PBFT rejects a store whose handler was renamed, rather than skip its calls', async () => {
  const nodes = { a: 'main', b: 'main', c: 'main', d: 'main' };
  const options = { nodes, storage: { directory: testDirectory() }, keys: generateKeys({ nodes: Object.keys(nodes) }) };
  const add = async (Bank: typeof OnPbft) => {
    await using system = await createSystem({ logLevel: 'fatal' });
    await using handle = await Bank.start(system, options);
    return await handle.ask.add(1);
  };
  await add(OnPbft);
  await expect(add(RenamedOnPbft as never)).rejects.toThrow('no longer has: add.');
  expect(await add(OnPbft)).toEqual({ ann: 2 });
});

it("a member that catches up from another's checkpoint answers its caller", () => {
  const network = new Network(bank, {}, { logEntriesMax: 8 });
  network.run(1_000);
  const { leader } = network.state(n1).layers[1].raft.volatile;
  const lagging = leader === n3 ? n2 : n3;
  network.connected = (_, to) => to !== lagging;
  for (const node of [lagging, ...Array(20).fill(leader)]) {
    network.request(node, { handler: 'add', payload: 1 });
    network.run(100);
  }
  network.connected = () => true;
  network.run(2_000);
  expect(network.replies.slice(19)).toEqual([{ value: { ann: 21 } }, { value: { ann: 1 } }]);
});

it('defineReplicated rejects another core and an unknown protocol', () => {
  expect(() => defineReplicated(import.meta, 'A', tally, 'raft')).toThrow('the result of replicated');
  expect(() => defineReplicated(import.meta, 'B', bank, 'zab' as never)).toThrow("'raft', 'paxos'");
});

it('a protocol across processes survives a power loss, rebuilds a store, and reports a failing timer', async () => {
  const processes = ['a', 'b', 'c'];
  const main =
    (join: boolean) =>
    async ({ name }: { name: string }) => {
      const system = await createSystem({
        cluster: nats({ servers: 'nats://127.0.0.1', name: 'tally', process: name }),
      });
      return { system, handle: await Tally.start(system, { processes, storage: { directory: '/data', join } }) };
    };
  await simulateProcesses({ processes: replicas(processes, main(false)) }, async (world) => {
    const add = (by: number) => world.call('b', ({ handle }) => handle.ask.addEverywhere(by, { member: 'b' }));
    const problems = async () => {
      await world.sleep(500);
      return (await world.call('a', ({ system }) => system.health())).parts.filter(({ kind }) => kind === 'core');
    };
    await allUp(world);
    const old = world.disk('b').copy();
    expect(await add(5)).toEqual([5, 5, 5]);
    for (const name of processes) world.kill(name, { powerLoss: true });
    await Promise.all(processes.map(world.start));
    expect(await add(8)).toEqual([13, 13, 13]);
    expect(await problems()).toMatchObject([{ state: 'degraded', reason: expect.stringContaining('unlucky') }]);
    await world.stop('b');
    world.disk('b').replace(old);
    await world.upgrade('b', main(true));
    expect(await add(1)).toEqual([14, 14, 14]);
    expect(await problems()).toEqual([]);
  });
});
