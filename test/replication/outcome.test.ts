/** A member stops if its commands have another outcome than its record or than the majority, and for no other reason. */
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem, registerClass } from 'troupe';
import { durableCausal } from 'troupe/broadcast';
import { defineProtocol, defineReplicated, protocol, replicated } from 'troupe/compose';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { expect, it } from 'vitest';
import { mainOf as processMainOf, simulate } from '../services/fixtures/simulated.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { metaOf } from './fixtures/builds.ts';

type Any = any;
type Code = {
  meta?: { url: string };
  create(): Any;
  apply(state: Any, amount: number): unknown;
  query(state: Any, key: number): unknown;
};

const keys = deriveKeys({ nodes: [...'abcd'] }, 'test');
const storage = { directory: '/data', create: true };
let definitions = 0;

/** Returns the start-up code of a process that runs a whole group. */
function mainOf(engine: string, code: Code, members = engine.endsWith('pbft') ? 'abcd' : 'abc') {
  const [kind, name] = engine.split(' on ') as [string, string];
  const { meta = { url: `${import.meta.url}?${definitions++}` } } = code;
  const options = { nodes: replicas([...members], 'main'), storage, ...(name === 'pbft' && { keys }) };
  const { create: init, apply: write, query: read } = code;
  async function start(system: Any) {
    if (kind === 'a machine') {
      const [service, define]: Any = name === 'pbft' ? [pbft, pbft.definePbft] : [raft, raft.defineRaft];
      const handle = await service.start(system, { ...options, machine: define(meta, 'Group', code) });
      return { handle, write: (amount: number) => handle.propose(amount), read: (key: number) => handle.read(key) };
    }
    const on = {
      *write({ all }: Any, amount: number) {
        yield* all.write(amount);
      },
      read: ({ local }: Any, key: number) => local.read(key),
    };
    const table = (lower?: Any) => replicated({ init, on: { write }, reads: { read } }, lower);
    const Service =
      kind !== 'writes'
        ? (defineReplicated as Any)(meta, 'Group', table(kind === 'a causal table' ? durableCausal() : undefined), name)
        : defineProtocol(meta, 'Group', (protocol as Any)({ init, writes: { write }, reads: { read }, on }));
    const handle = await Service.start(system, options);
    return { handle, write: handle.ask.write, read: handle.ask.read };
  }
  return async () => {
    const system = await createSystem();
    const fail = () => Promise.reject(new Error('The group has not started.'));
    return { system, ...(await start(system).catch(() => ({ handle: undefined, write: fail, read: fail }))) };
  };
}

/** Writes and reads, lets the members compare their states, kills them, and reads through the next code. */
async function run(
  engine: string,
  code: Code,
  next = code,
  { reads = 3, members = undefined as string | undefined } = {},
) {
  let answer: unknown;
  const { logs } = await simulateProcesses({ processes: { a: mainOf(engine, code, members) } }, async (world) => {
    const ignore = (): void => {};
    await allUp(world);
    await world.call('a', async ({ write, read }) => {
      for (let key = 0; key < reads; key++)
        await write(1)
          .catch(ignore)
          .then(() => read(key).catch(ignore));
    });
    await world.sleep(8_000);
    world.kill('a');
    await world.upgrade('a', mainOf(engine, next, members));
    answer = await world.call('a', ({ read }) => read(0).catch(() => 'stopped'));
  });
  return { answer, hasStopped: /It has stopped|replay of a member differs/.test(JSON.stringify(logs)) };
}

const silent: Code = {
  create: () => ({ total: 0 }),
  apply: (state, amount) => void (state.total += amount),
  query: ({ total }) => total,
};
const cached: Code = {
  create: () => ({ total: 0, cache: new Map() }),
  apply: (state, amount) => (state.total += amount),
  query: ({ total, cache }, key) => cache.set(key, total).get(key),
};
const rebuilt = (code: Code): Code => ({ ...code, apply: (s, n) => code.apply(s, n) });

let clock = 0;
const stamped = {
  ...silent,
  snapshot: ({ total }: Any) => raft.plainToBytes({ total, savedAt: clock++ }),
  restore: (data: Uint8Array) => ({ total: (raft.plainFromBytes(data) as Any).total }),
};
const throwing = (message: string): Code => ({
  ...silent,
  apply(state, amount) {
    state.total += amount;
    throw new TypeError(message);
  },
});

class Totals {
  rows: string[] = Array.from({ length: 600 }, () => 'x'.repeat(1_000));
  total = 0;
  cache: number | null = null;
}
registerClass('outcome/Totals', Totals, {
  encode: (totals) => ({ ...totals }),
  decode: (fields) => Object.assign(new Totals(), fields),
});
/** The check of a table's reads covers only the start of so large a state. */
const cachedInClass: Code = {
  create: () => ({ totals: new Totals() }),
  apply: ({ totals }, amount) => (totals.total += amount),
  query: ({ totals }) => (totals.cache = totals.total),
};

it.each<[string, string, Code, Code?]>([
  ['a machine on raft', 'its reads fill a cache', cached],
  ['a machine on raft', 'its reads fill a cache, and it is rebuilt', cached, rebuilt(cached)],
  ['a machine on raft', 'its snapshot holds its own time', stamped],
  ['a machine on pbft', 'it is rebuilt', silent, rebuilt(silent)],
  ['a machine on pbft', 'the text of an exception changes', throwing('user is null'), throwing('u is null')],
  ['a table on pbft', 'the text of an exception changes', throwing('user is null'), throwing('u is null')],
  ['a table on raft', 'its reads fill a cache in an instance', cachedInClass],
  ['a table on broadcast', 'its reads fill a cache in an instance', cachedInClass],
  ['writes on a protocol', 'it is rebuilt', silent, rebuilt(silent)],
])('%s continues although %s', async (engine, _, code, next) => {
  expect(await run(engine, code, next)).toEqual({ answer: 3, hasStopped: false });
});

const edited: Code = { ...silent, apply: (state, amount) => void (state.total += amount + 1) };

it.each(['a machine on raft', 'a machine on pbft', 'a table on pbft', 'writes on a protocol'])(
  '%s stops after a kill and an edit that changes no result',
  async (engine) => {
    expect(await run(engine, silent, edited)).toEqual({ answer: 'stopped', hasStopped: true });
  },
);

it.each(['a table on raft', 'a table on pbft'])('the callers of %s that has stopped learn why', async (engine) => {
  await simulateProcesses({ processes: { a: mainOf(engine, silent) } }, async (world) => {
    await allUp(world);
    await world.call('a', ({ write }) => write(1));
    await world.sleep(500);
    world.kill('a');
    await world.upgrade('a', mainOf(engine, edited));
    await expect(world.call('a', ({ read }) => read(0))).rejects.toMatchObject({
      message: expect.stringContaining('Start the previous code'),
      code: 'TROUPE_STATE_DIFFERS',
    });
  });
});

it('a table that is too large to hash in one step stops after such an edit', async () => {
  const create = () => ({ total: 0, rows: new Array(1_000_000).fill(0) });
  const outcome = await run('a table on raft', { ...silent, create }, { ...edited, create }, { reads: 1 });
  expect(outcome).toEqual({ answer: 'stopped', hasStopped: true });
});

it('a machine stops after such an edit, and continues after a rebuild, if it had no time to check its reads', async () => {
  const options = { reads: 600 };
  const [before, after] = [silent, edited].map((code) => ({
    ...code,
    meta: metaOf('Group', { apply: `${code.apply}` }),
  })) as [Code, Code];
  expect(await run('a machine on raft', before, after, options)).toEqual({ answer: 'stopped', hasStopped: true });
  expect(await run('a machine on raft', cached, rebuilt(cached), options)).toEqual({ answer: 600, hasStopped: false });
});

/** The member that applies the first command first gets it wrong. */
function wrongOnce(): Code {
  let errors = 1;
  return { ...silent, apply: (state, amount) => void (state.total += amount + (errors-- > 0 ? 1_000 : 0)) };
}

it.each(['a machine on raft', 'a table on raft', 'a table on broadcast', 'a causal table on broadcast'])(
  'a member of %s that differs from the majority stops, although its results are equal',
  async (engine) => {
    const { logs } = await simulateProcesses({ processes: { a: mainOf(engine, wrongOnce()) } }, async (world) => {
      await allUp(world);
      await world.call('a', ({ write, read }) => write(1).then(() => read(0)));
      await world.sleep(8_000);
      for (let left = 6; left > 0; left--) expect(await world.call('a', ({ read }) => read(0))).toBe(1);
    });
    expect(JSON.stringify(logs)).toContain('It has stopped');
  },
);

it('all members of a table on a broadcast stop if all differ, also in separate processes', async () => {
  let draws = 0;
  const table = replicated({ init: () => ({ total: 0 }), on: { draw: (state) => void (state.total = draws++) } });
  const Group = defineReplicated({ url: `${import.meta.url}?${definitions++}` }, 'Group', table, 'broadcast');
  const processes = [...'abc'];
  await simulate(processes, processMainOf(Group as never, { processes }), async (world) => {
    await allUp(world);
    await world.call('a', ({ handle }) => handle.ask.draw());
    await world.sleep(10_000);
    for (const member of processes)
      await expect(world.call(member, ({ handle }) => handle.ask.draw(undefined, { member }))).rejects.toMatchObject({
        code: 'TROUPE_STATE_DIFFERS',
      });
  });
});

it('members that differ continue if no majority shows which is right', async () => {
  const { logs } = await simulateProcesses(
    { processes: { a: mainOf('a table on raft', wrongOnce(), 'ab') } },
    async (world) => {
      await allUp(world);
      await world.call('a', ({ write }) => write(1));
      await world.sleep(8_000);
      expect((await world.call('a', ({ system }) => system.health())).isHealthy).toBe(false);
    },
  );
  expect(JSON.stringify(logs)).not.toContain('It has stopped');
});
