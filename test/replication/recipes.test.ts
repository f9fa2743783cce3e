/** The manual's own code for electing a leader and for mirroring a range, under kills and pauses. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { ticks } from 'troupe/protocol';
import type { KeyValueCondition, KeyValueStore } from 'troupe/raft';
import type { ProcessWorld } from 'troupe/sim';
import { describe, expect, it, onTestFinished } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { type Engine, HISTORY, mainOf, processes } from './key-value.fixture.ts';

sampleMatrix();

type World = ProcessWorld<Record<string, KeyValueStore>>;
type Term = { readonly fence: KeyValueCondition & { readonly revision: number }; readonly signal: AbortSignal };

const PATIENT = { timeout: 120_000 };
const ROOT = join(import.meta.dirname, '../..');

/** Imports the guide's block of code from a folder in the workspace, where it finds the packages. */
function load(file: string) {
  const [, rest = ''] = readFileSync(join(ROOT, 'docs/guides/key-value.md'), 'utf8').split(`// ${file}`);
  mkdirSync(join(ROOT, 'dist'), { recursive: true });
  const folder = mkdtempSync(join(ROOT, 'dist', 'recipe-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  writeFileSync(join(folder, file), rest.slice(0, rest.indexOf('```')));
  return import(pathToFileURL(join(folder, file)).href);
}

function run(engine: Engine, scenario: (world: World) => Promise<void>): Promise<unknown> {
  const mains = replicas(processes, mainOf(engine, { hasShortHistory: true }));
  return simulateProcesses({ processes: mains, nodeApis: 'simulate', safetyTicks: 600_000 }, async (world) => {
    await allUp(world);
    await world.call('a', (store) => store.get('', PATIENT));
    await scenario(world);
  });
}

async function until(world: World, holds: () => boolean): Promise<void> {
  for (let waited = 0; waited < 1_000 && !holds(); waited++) await world.sleep(100);
  expect(holds(), String(holds)).toBe(true);
}

describe.each(['raft', 'paxos', 'pbft'] as const)('on %s', (engine) => {
  it("the election replaces a paused and a killed leader, and rejects a stale leader's write", async () => {
    const { campaign, leaders } = await load('election.ts');
    await run(engine, async (world) => {
      const terms: { name: string; revision: number }[] = [];
      const writes: { revision: number; term: number }[] = [];
      const [fenced, observed, failures] = [[], [], []] as [string[], unknown[], unknown[]];
      const stops = new Map<string, () => void>();
      const begin = (name: string) =>
        world.call(name, (store) => {
          const stop = new AbortController();
          stops.set(name, () => stop.abort());
          // This leader ignores its signal, so only the fence can stop it.
          async function lead({ fence }: Term): Promise<void> {
            terms.push({ name, revision: fence.revision });
            for (
              const success = [{ kind: 'put', key: 'work', value: name }] as const;
              !stop.signal.aborted;
              await sleep(500)
            ) {
              const { succeeded, revision } = await store.transaction({ conditions: [fence], success }, PATIENT);
              if (!succeeded) return void fenced.push(name);
              writes.push({ revision, term: fence.revision });
            }
          }
          void campaign(store, 'leader', name, stop.signal, lead).catch((error: unknown) => failures.push(error));
        });
      await world.call('d', (store) => {
        const observe = async () => {
          for await (const name of leaders(store, 'leader', new AbortController().signal)) observed.push(name);
        };
        void observe().catch((error) => failures.push(error));
      });
      for (const name of 'abc') await begin(name);
      const leader = () => terms.at(-1)?.name as string;
      const isSettledAfter = (count: number) => () =>
        terms.length > count && writes.at(-1)?.term === terms.at(-1)?.revision && observed.at(-1) === leader();
      await until(world, isSettledAfter(0));

      const paused = leader();
      world.pause(paused, ticks(9_000));
      await until(world, isSettledAfter(terms.length));
      expect(leader()).not.toBe(paused);
      await until(world, () => fenced.includes(paused));

      const killed = leader();
      world.kill(killed);
      await until(world, isSettledAfter(terms.length));
      expect(leader()).not.toBe(killed);

      const [resigned, count] = [leader(), terms.length];
      await world.call(resigned, () => stops.get(resigned)?.());
      await until(world, isSettledAfter(count));
      expect(leader()).not.toBe(resigned);

      for (const { revision, term } of writes)
        expect(terms.findLast((each) => each.revision < revision)?.revision).toBe(term);
      expect(failures).toEqual([]);
    });
  });

  it('the mirror starts again after a compaction and an outage, and ends equal to the store', async () => {
    const { mirror } = await load('mirror.ts');
    await run(engine, async (world) => {
      const [copy, model] = [new Map<string, unknown>(), new Map<string, unknown>()];
      let [starts, round, outcome] = [0, 0, 'running'];
      const write = (count: number) =>
        world.call('a', async (store) => {
          const success = Array.from({ length: count }, (_, at) =>
            (at + round) % 3 === 0
              ? ({ kind: 'delete', key: `users/${at}` } as const)
              : ({ kind: 'put', key: `users/${at}`, value: round } as const),
          );
          await store.transaction({ success }, PATIENT);
          for (const each of success) each.kind === 'put' ? model.set(each.key, round) : model.delete(each.key);
          round++;
        });
      const isEqual = () => copy.size === model.size && [...model].every(([key, value]) => copy.get(key) === value);
      await write(40);
      const ending = new AbortController();
      await world.call('d', (store) => {
        const counted = Object.assign(Object.create(store), {
          entries(...args: []) {
            starts++;
            return store.entries(...args);
          },
        });
        mirror(counted, 'users/', copy, ending.signal).then(
          () => (outcome = 'stopped'),
          (error: Error) => (outcome = error.message),
        );
      });
      await until(world, isEqual);
      await write(5);
      await until(world, isEqual);

      world.pause('d', ticks(3_000));
      for (let count = 0; count < 3; count++) await write(HISTORY);
      await until(world, isEqual);
      expect(starts).toBeGreaterThan(1);

      for (const name of 'abc') world.kill(name);
      await world.sleep(15_000);
      await Promise.all([...'abc'].map((name) => world.start(name)));
      await write(10);
      await until(world, isEqual);
      expect(outcome).toBe('running');
      await world.call('d', () => ending.abort());
      await until(world, () => outcome === 'stopped');
    });
  });
});
