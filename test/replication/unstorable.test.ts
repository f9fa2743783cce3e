/**
 * Whatever writes a group has accepted, it answers reads after a restart. A counter of the acknowledged writes gives the
 * expected answer. A version then repairs the state.
 */
import { deriveKeys } from '@troupe/pbft/internal';
import { pickThresholds } from '@troupe/protocol/internal';
import { createSystem } from 'troupe';
import { defineReplicated, replicated } from 'troupe/compose';
import { nats } from 'troupe/nats';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { RandomChooser } from 'troupe/sim';
import { afterEach, expect, it } from 'vitest';
import { sweep } from '../repetitions.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';

type Any = any;

const nested = (depth: number): object => (depth === 0 ? {} : { next: nested(depth - 1) });
/** Values that neither the codec nor `plainToBytes` can store. */
const VALUES: Record<string, () => unknown> = {
  'a function': () => () => 1,
  'a deep chain': () => nested(600),
  'a WeakMap': () => new WeakMap(),
};

const MEMBERS = [...'abcd'];
const keys = deriveKeys({ nodes: MEMBERS }, 'test');
const roster = pbft.createRoster(keys.replicas.map((each) => ({ ...each, address: `${each.name}:7400` })));
const ENGINES: Record<string, Any> = {
  raft: { ...raft, name: 'raft', define: raft.defineRaft, settings: { raft: { snapshotEntries: 16 } } },
  paxos: { ...paxos, name: 'paxos', define: paxos.definePaxos, settings: { paxos: { snapshotSlots: 16 } } },
  pbft: { ...pbft, name: 'pbft', define: pbft.definePbft, settings: { pbft: { checkpointInterval: 16 } } },
};
ENGINES['parties'] = ENGINES['pbft'];
/** PBFT's window is shortened to this many batches, so that the writes reach its end. */
const WINDOW = 48;
const THRESHOLDS: Record<string, number> = { 'pbft.checkpoint-interval.max': WINDOW, 'pbft.write-gate.pollTurns': 4 };

let definitions = 0;

function programOf(kind: string, engine: string, value: string, isRepaired: boolean) {
  const { name, define, settings, start } = ENGINES[engine];
  const meta = { url: `${import.meta.url}?${definitions++}` };
  const create = () => ({ count: 0, extra: null });
  const add = (state: Any, spoils: boolean) => {
    if (spoils) state.extra = VALUES[value]?.();
    return ++state.count;
  };
  const count = (state: Any) => state.count;
  const next = (previous: Any): Any => ({ version: 2, previous, migrate: (old: Any) => ({ ...old, extra: null }) });
  if (kind === 'table') {
    const code = { init: create, on: { add }, reads: { count } };
    const table = replicated(isRepaired ? { ...code, ...next(replicated(code)) } : code);
    const Table = (defineReplicated as Any)(meta, 'Counter', table, name, settings);
    return async (system: Any, options: Any) => {
      const handle = await Table.start(system, options);
      return { add: handle.ask.add, count: handle.ask.count, upgrade: () => handle.upgrade() };
    };
  }
  const code = { create, apply: add, query: count, snapshot: raft.plainToBytes, restore: raft.plainFromBytes };
  const machine = define(meta, 'Counter', isRepaired ? raft.versioned(code, next(code)) : code, settings);
  return async (system: Any, options: Any) => {
    const handle = await start(system, { ...options, machine });
    return {
      add: (spoils: boolean) => handle.propose(spoils),
      count: () => handle.read(null),
      upgrade: () => handle.upgrade(),
    };
  };
}

const CELLS = Object.keys(ENGINES).flatMap((engine, seed) =>
  ['table', 'machine'].map((kind, at) => ({ engine, kind, value: Object.keys(VALUES)[(seed + at) % 3] as string })),
);

afterEach(() => pickThresholds(undefined));

it.each(sweep(CELLS.toReversed()))(
  'a $kind on $engine outlives $value in its state',
  async ({ engine, kind, value }) => {
    const isPbft = ENGINES[engine].name === 'pbft';
    const chooser = new RandomChooser(definitions);
    const mainOf = (isRepaired: boolean) => {
      const start = programOf(kind, engine, value, isRepaired);
      return async ({ name }: { name: string }) => {
        pickThresholds((threshold) => THRESHOLDS[threshold]);
        const storage = { directory: '/data', create: true };
        if (engine === 'parties')
          return await start(await createSystem(), { storage, roster, key: keys.privateKeys[MEMBERS.indexOf(name)] });
        const cluster = nats({ servers: 'nats://127.0.0.1', name: 'test', process: name });
        return await start(await createSystem({ cluster }), { storage, processes: MEMBERS, ...(isPbft && { keys }) });
      };
    };
    const setup = { processes: replicas(MEMBERS, mainOf(false)), nodeApis: 'simulate', safetyTicks: 600_000 } as const;
    await simulateProcesses(setup, async (world) => {
      let acknowledged = 0;
      const errors = new Set<string>();
      const write = async (times: number, spoils = false) => {
        for (let left = times; left > 0; left--)
          await world
            .call('a', ({ add }) => add(spoils))
            .then(
              (count) => expect(count).toBe(++acknowledged),
              ({ code }) => errors.add(code),
            );
      };
      const read = async () => {
        for (const name of MEMBERS) expect(await world.call(name, ({ count }) => count())).toBe(acknowledged);
      };
      await allUp(world);
      await write(chooser.choose('writes', 20));
      await write(1, true);
      await write(3 * WINDOW);
      for (const end of ['kill', 'stop'] as const) {
        await Promise.all(MEMBERS.map((name) => world[end](name)));
        await Promise.all(MEMBERS.map((name) => world.start(name)));
        await world.sleep(5_000);
        await read();
        await write(5);
      }
      expect([...errors]).toEqual(isPbft ? ['TROUPE_PBFT_LOG_FULL'] : []);

      const repaired = mainOf(true);
      for (const name of MEMBERS) await world.upgrade(name, repaired);
      await Promise.all(
        (engine === 'parties' ? MEMBERS : ['a']).map((name) => world.call(name, ({ upgrade }) => upgrade())),
      );
      errors.clear();
      await write(20);
      expect([...errors]).toEqual([]);
      await read();
    });
  },
);
