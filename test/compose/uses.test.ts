import { createSystem } from 'troupe';
import { protocol, replicated } from 'troupe/compose';
import { nats } from 'troupe/nats';
import type { NamedKeys, Roster } from 'troupe/pbft';
import { checkCore } from 'troupe/protocol/testing';
import { explore } from 'troupe/sim';
import { behavesLike, COUNTER, simulation, UNIQUE_IDS } from 'troupe/workloads';
import { expect, expectTypeOf, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { Network, n1, n2, n3, violationOf } from './fixtures/network.ts';
import { Calendar, Counter, calendar, cell, counter, Recorded } from './fixtures/parts.ts';
import { audited, type OnPbft, tally } from './fixtures/services.ts';

const sum = replicated({
  init: () => ({ total: 0 }),
  on: { add: (state, by: number) => (state.total += by) },
  reads: { read: (state) => state.total },
});
const SUM = behavesLike(sum, { add: (n) => n, read: () => undefined });

const mixed = protocol({
  ...tally.definition,
  uses: { a: sum, b: sum, counter, tally },
  on: {
    *add({ a, b, counter, tally, local }, by: number) {
      expectTypeOf<keyof typeof a>().toEqualTypeOf<'add' | 'read'>();
      expectTypeOf<keyof typeof tally>().toEqualTypeOf<'add' | 'read' | 'addEverywhere'>();
      expectTypeOf(counter.add).parameter(0).toEqualTypeOf<number>();
      return [
        yield* local.add(by),
        yield* a.add(2 * by),
        yield* b.add(3 * by),
        yield* counter.add(4 * by),
        yield* tally.add(5 * by),
      ];
    },
    hasty: ({ a }) => a.add(1, { timeout: 30 }),
    everywhere: ({ tally }) => tally.addEverywhere(1),
    *invalid({ a, at }, writesFirst: boolean) {
      yield* writesFirst ? a.add(1) : a.read();
      at('n9');
    },
  },
});

it('a counter on a replicated table is linearizable under every fault', async () => {
  expect(await violationOf(simulation(counter, SUM), 5)).toBeUndefined();
});

it('the explorer reaches the parts', () => {
  const over = (extra: number) =>
    protocol({
      uses: { sum },
      on: { add: ({ sum }, by: number) => sum.add(by + extra), read: ({ sum }) => sum.read() },
    });
  expect(explore(simulation(over(0), SUM)).verdict).toBe('holds');
  expect(explore(simulation(over(1), SUM)).verdict).toBe('violated');
});

it('parts can repeat and nest, and each call runs once, in a core that conforms', () => {
  const network = new Network(mixed, { lossPerMille: 50, duplicatePerMille: 300 });
  expect(network.ask('add', 1)).toEqual({ value: [1, 2, 3, 4, 5] });
  checkCore(mixed as never, network.runs.slice(0, 1));
});

it('a call of a part ends at its own timeout, or with its request', () => {
  const network = new Network(mixed);
  for (const node of [n2, n3]) network.crash(node);
  const timeout = { code: 'TROUPE_PROTOCOL_TIMEOUT', kind: 'outcome-unknown' };
  expect(network.ask('hasty').error).toMatchObject({ ...timeout, data: { handler: 'a.add' } });
  expect(network.ask('everywhere', undefined, { timeout: 500 }).error).toMatchObject(timeout);
  for (const node of [n2, n3]) network.restart(node);
  network.run(2_000);
  // The table's late reply is dropped, and the abandoned call never reaches n3.
  expect(network.ask('add', 0)).toEqual({ value: [0, 1, 0, 0, 0] });
});

it('an error promises no effect only if the generator has not written', () => {
  const network = new Network(mixed);
  expect([false, true].map((writesFirst) => network.ask('invalid', writesFirst).error.kind)).toEqual([
    'invalid',
    'outcome-unknown',
  ]);
});

it('a later version can add and reorder parts, but not drop one', () => {
  const core = { ...tally };
  const network = new Network(core);
  const deploy = (version: object) => {
    for (const node of [n1, n2, n3]) network.crash(node);
    Object.assign(core, version);
    for (const node of [n1, n2, n3]) network.restart(node);
  };
  network.ask('addEverywhere', 10);
  deploy(mixed);
  expect(network.ask('add', 1)).toEqual({ value: [11, 2, 3, 4, 5] });
  deploy(protocol({ ...mixed.definition, uses: { added: cell, tally, counter, b: sum, a: sum } }));
  expect(network.ask('add', 1)).toEqual({ value: [12, 4, 6, 8, 10] });
  expect(() => deploy(tally)).toThrow("data of the part 'a'");
});

it("a timer can call a part, and a part's problem carries its name", async () => {
  const unlucky = protocol({
    uses: { audited },
    on: { *add() {}, read: ({ audited }) => audited.read() },
    timers: { raise: { every: 500, run: ({ audited }) => audited.addEverywhere(13 / 4) } },
  });
  expect(await violationOf(simulation(unlucky, COUNTER, { nodes: 1 }), 1)).toContain('part audited, timer audit');
});

it.each([
  [{ all: cell }, 'differ from the fields of the context'],
  [{ cell: Counter }, 'uses.cell to be the result of protocol or replicated'],
  [{ cell: undefined }, 'uses.cell to be'],
  [[cell], 'to be an object'],
])('invalid parts are rejected (%#)', (uses, text) => {
  expect(() => protocol({ uses, on: {} } as never)).toThrow(text);
});

it('parts on disk survive a power loss, and a lost store is rebuilt', async () => {
  const processes = ['a', 'b', 'c'];
  const main =
    (join: boolean) =>
    async ({ name }: { name: string }) => {
      const cluster = nats({ servers: 'nats://127.0.0.1', name: 'counter', process: name });
      const system = await createSystem({ cluster });
      return await Counter.start(system, { processes, storage: { directory: '/data', join } });
    };
  await simulateProcesses({ processes: replicas(processes, main(false)) }, async (world) => {
    const add = (by: number) => world.call('b', ({ ask }) => ask.add(by, { member: 'b' }));
    expectTypeOf(add).returns.resolves.toEqualTypeOf<number>();
    await allUp(world);
    const old = world.disk('b').copy();
    await Promise.all([add(2), add(3)]);
    for (const name of processes) world.kill(name, { powerLoss: true });
    await Promise.all(processes.map(world.start));
    expect(await add(8)).toBe(13);
    await world.stop('b');
    world.disk('b').replace(old);
    await world.upgrade('b', main(true));
    expect(await add(1)).toBe(14);
  });
});

it('a protocol with snapshots is a service with typed calls', async () => {
  await using system = await createSystem({ logLevel: 'fatal' });
  await using handle = await Recorded.start(system, { nodes: { a: 'main', b: 'main' }, storage: 'memory' });
  expectTypeOf(handle.ask.add).returns.resolves.toEqualTypeOf<number>();
  expect(await handle.ask.add(2)).toBe(2);
  expect(await handle.request({ kind: 'take-global-snapshot' })).toHaveProperty('snapshot');
});

it("a table's dates and buffers pass through a generator, also when it is replayed", async () => {
  await using system = await createSystem({ logLevel: 'fatal' });
  await using handle = await Calendar.start(system, { nodes: { a: 'main' }, storage: 'memory' });
  const day = new Date(5);
  expect(await handle.ask.book(day)).toStrictEqual({ day, code: Buffer.from('ok') });
  await expect(handle.ask.book(day)).rejects.toMatchObject({ code: 'TROUPE_REFUSED', data: { day } });
  const requests = () => [{ node: n1, request: { handler: 'generate', payload: 1 } as const }];
  const base = simulation(calendar, UNIQUE_IDS);
  expect(explore({ ...base, exploration: { ...base.exploration, nodes: 1, requests } }).verdict).toBe('holds');
});

it('a table on PBFT takes a roster', () => {
  type Party = { roster: Roster; key: NamedKeys };
  expectTypeOf<Party & { storage: 'memory' }>().toExtend<Parameters<typeof OnPbft.start>[1]>();
  expectTypeOf<Party>().toExtend<Parameters<typeof OnPbft.attach>[1]>();
});
