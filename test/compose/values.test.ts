/** The values that the members of a protocol exchange. */
import { createSystem, move } from 'troupe';
import { protocol } from 'troupe/compose';
import { explore } from 'troupe/sim';
import { simulation, UNIQUE_IDS } from 'troupe/workloads';
import { expect, it } from 'vitest';
import { Keeper } from '../codec/fixtures/paths.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { BankOnRaft, Diary } from './fixtures/diary.ts';
import { violationOf } from './fixtures/network.ts';

const cycle: Record<string, unknown> = { due: new Date(5) };
cycle['self'] = cycle;
const LARGE = Array.from({ length: 100 }, (_, id) => ({ id }));
const VALUES = [new Date(5), /a/g, cycle, new Float16Array([1.5]), new RangeError('Sent.'), Buffer.from('hi'), LARGE];
const NODES = replicas(['a', 'b', 'c'], 'main');

const main = async () => {
  const system = await createSystem();
  return { system, ask: (await Diary.start(system, { nodes: NODES, storage: { directory: '/data' } })).ask };
};

it('arrive in writes, results, refusals, upon and until, and outlast a crash and a stop', async () => {
  await simulateProcesses({ processes: { a: main } }, async (world) => {
    await allUp(world);
    await world.call('a', async ({ ask }) => {
      for (const value of VALUES) {
        expect(await ask.add(value)).toStrictEqual([value, value, value]);
        expect(await ask.relay(value)).toStrictEqual([value, [value], [value]]);
        expect(await ask.refuse(value).catch(({ data }) => data)).toStrictEqual({ value });
      }
    });
    for (const end of ['kill', 'stop'] as const) {
      await world[end]('a');
      await world.start('a');
      await world.call('a', async ({ ask }) => expect(await ask.entries()).toStrictEqual(VALUES));
    }
  });
});

it('count as the same reply only if they are equal', async () => {
  await using system = await createSystem({ nodes: 'inline' });
  await using handle = await Diary.start(system, { nodes: NODES, storage: 'memory' });
  const agree = (value: unknown, last: unknown) => handle.ask.agree({ a: value, b: value, c: last });
  const plainDate = (day: number) => new Temporal.PlainDate(2030, 5, day);
  for (const make of [(day: number) => new Date(day), plainDate, (day: number) => Buffer.of(day)]) {
    expect(await agree(make(1), make(1))).toHaveLength(3);
    await expect(agree(make(1), make(2))).rejects.toMatchObject({ code: 'TROUPE_PROTOCOL_NO_QUORUM' });
  }
  expect(await agree({ a: 1, b: cycle }, { b: structuredClone(cycle), a: 1 })).toHaveLength(3);
});

it('leave a core that the simulator and the explorer can copy and replay', async () => {
  const core = protocol({
    init: () => ({ count: 0 }),
    writes: { next: (state, error: Error) => new Date(error.message.length + state.count++) },
    on: {
      *generate({ at }) {
        const date = yield* at(0).next(new Error('Its stack differs in a replay.'));
        return (yield* at(0).next(new Error(date.toISOString().padEnd(30)))).getTime();
      },
    },
  });
  expect(await violationOf(simulation(core, UNIQUE_IDS, { needsAll: true }), 5)).toBeUndefined();
  expect((await explore(simulation(core, UNIQUE_IDS, { needsAll: true }))).verdict).toBe('holds');
});

it('exclude refs, proxies and moved or shared memory, in small and large payloads', async () => {
  await using system = await createSystem({ nodes: 'inline' });
  await using diaries = await Diary.start(system, { nodes: NODES, storage: 'memory' });
  await using table = await BankOnRaft.start(system, { nodes: ['main'], storage: 'memory' });
  const ref = await system.spawn(Keeper, undefined);
  for (const part of [ref, new Proxy({}, {}), move(new ArrayBuffer(1)), new Uint8Array(new SharedArrayBuffer(1))])
    for (const payload of [{ part }, { LARGE, part }])
      for (const call of [diaries.ask.add, table.ask.transfer])
        await expect(call(payload as never)).rejects.toMatchObject({ kind: 'invalid' });
  expect(await diaries.ask.entries()).toEqual([]);
});
