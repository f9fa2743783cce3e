/** Under kills, transfers of leadership and member changes, a handle's concurrent calls give the results of a plain object. */
import { createSystem, type System, type TroupeError } from 'troupe';
import * as cache from 'troupe/cache';
import * as dht from 'troupe/dht';
import type { KeyValueStore } from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { simulate } from '../dht/fixtures/simulate.ts';
import { repetitions } from '../repetitions.ts';
import { simulateProcesses } from '../simulate.ts';
import { type Command, type Handle, ledger, MEMBERS, start, startStore } from './call-order.fixture.ts';
import { type Change, compareWithMap, type Pick, picker, type Subject } from './map-comparison.fixture.ts';

interface Application {
  readonly system: System;
  readonly handle: Handle;
  sleep(milliseconds: number): Promise<void>;
}

interface Call {
  readonly command: Command;
  /** Whether the caller gives up early. */
  readonly mayFail: boolean;
  readonly outcome: Promise<number | TroupeError>;
}

const PATIENT = { timeout: 120_000 };

/** Causes each kind of event once, in a random order. */
async function disturb({ system, handle, sleep }: Application, members: string[], pick: Pick): Promise<void> {
  const kill = async (node: string): Promise<void> => {
    await system.kill(node);
    await system.whenUp(node);
  };
  const events = new Set<() => unknown>([
    () => kill(handle.leader ?? pick(members)),
    () => kill(pick(members)),
    () => handle.transferLeadership?.(null, PATIENT),
    () => handle.replaceMember(handle.leader ?? pick(members), PATIENT),
  ]);
  while (events.size > 0) {
    const event = pick([...events]);
    events.delete(event);
    await sleep(pick([20, 100, 400]));
    await event();
  }
}

function makeCall({ handle, sleep }: Application, id: number, pick: Pick): Call {
  const command = pick([true, true, false]) ? `${id}` : { id, padding: new Uint8Array(pick([0, 2_000])) };
  const limit = pick(['timeout', 'signal', ...Array<string>(6).fill('none')]);
  const controller = new AbortController();
  if (limit === 'signal') void sleep(pick([0, 2, 30])).then(() => controller.abort());
  const timeout = limit === 'timeout' ? pick([1, 30]) : PATIENT.timeout;
  const outcome = handle.propose(command, { timeout, signal: controller.signal }).catch((error) => error);
  return { command, mayFail: limit !== 'none', outcome };
}

async function compare(application: Application, members: string[], pick: Pick): Promise<void> {
  const calls: Call[] = [];
  /** The number of commands before each read, and its answer. */
  const reads: (readonly [number, Promise<number[]>])[] = [];
  let isOver = false;
  const disturbance = disturb(application, members, pick).finally(() => (isOver = true));
  for (; !isOver; await application.sleep(pick([1, 2, 5, 40])))
    for (let left = pick([1, 1, 4]); left > 0; left--) {
      if (pick([true, ...Array<boolean>(7).fill(false)]))
        reads.push([calls.length, application.handle.read(null, PATIENT)]);
      calls.push(makeCall(application, calls.length, pick));
    }
  await disturbance;
  const outcomes = await Promise.all(calls.map(({ outcome }) => outcome));
  const ids = await application.handle.read(null, PATIENT);

  const plain = ledger.create();
  const expected = calls.map(({ command, mayFail }, id) => {
    const outcome = outcomes[id];
    if (!mayFail || typeof outcome === 'number') return ledger.apply(plain, command);
    if (outcome?.kind === 'outcome-unknown' && ids.includes(id)) ledger.apply(plain, command);
    return outcome;
  });
  expect(ids).toEqual(plain.ids);
  expect(outcomes).toEqual(expected);
  for (const [before, answer] of reads) expect(await answer).toEqual(plain.ids.filter((id) => id < before));
  expect(outcomes.some((outcome) => typeof outcome !== 'number')).toBe(true);
}

function subjectOf(store: KeyValueStore): Subject {
  return {
    put: (key, value) => store.put(key, value, PATIENT),
    delete: (key) => store.delete(key, PATIENT),
    get: async (key) => (await store.get(key, PATIENT))?.value as number | undefined,
    keys: async () => (await store.range({}, PATIENT)).entries.map(({ key }) => key),
    clear: () => store.deleteRange({ prefix: '' }, PATIENT),
    watch() {
      const watch = store.watch(PATIENT);
      return async (count) => {
        const changes: Change[] = [];
        while (changes.length < count) {
          const { value: change } = await watch.next();
          changes.push([change?.key as string, change?.kind === 'put' ? (change.value as number) : undefined]);
        }
        await watch.return();
        return changes;
      };
    },
  };
}

describe.each(['raft', 'paxos', 'pbft'] as const)('%s', { timeout: 120_000 }, (protocol) => {
  const seeds = Array.from({ length: repetitions(protocol === 'pbft' ? 4 : 12) }, (_, seed) => seed);

  it.each(seeds)("applies a handle's calls as a plain object does (seed %i)", async (seed) => {
    const members = MEMBERS[protocol];
    const main = async () => {
      const system = await createSystem({ nodes: members });
      return { system, handle: await start[protocol](system) };
    };
    const pick = picker(seed);
    await simulateProcesses({ seed, processes: { host: main } }, async (world) => {
      await world.whenUp('host');
      const sleep = (milliseconds: number) => world.sleep(milliseconds);
      await world.call('host', (started) => compare({ ...started, sleep }, members, pick), { timeout: 600_000 });
    });
  });

  it.each(seeds.slice(0, repetitions(4)))('gives a key-value store the results of a Map (seed %i)', async (seed) => {
    const members = MEMBERS[protocol];
    const main = async () => {
      const system = await createSystem({ nodes: members });
      return { system, store: await startStore(protocol, system) };
    };
    const pick = picker(seed);
    await simulateProcesses({ seed, processes: { host: main } }, async (world) => {
      await world.whenUp('host');
      const sleep = (milliseconds: number) => world.sleep(milliseconds);
      const run = async ({ system, store }: Awaited<ReturnType<typeof main>>): Promise<void> => {
        let isOver = false;
        const disturbance = disturb({ system, handle: store.handle as never, sleep }, members, pick);
        const ended = disturbance.finally(() => (isOver = true));
        await Promise.all([ended, compareWithMap(subjectOf(store), { pick, sleep, isOver: () => isOver })]);
      };
      await world.call('host', run, { timeout: 600_000 });
    });
  });
});

describe.each(Array.from({ length: repetitions(8) }, (_, seed) => seed))('under delays (seed %i)', (seed) => {
  const nodes = ['n1', 'n2', 'n3'];
  const delays = { seed, delayMax: 20 };
  const isOver = (calls: number): boolean => calls >= 200;

  it.each([
    ['strong keys', {}, true],
    ['no strong keys', { strongPrefixes: [] }, false],
  ])('a DHT with %s gives the results of a Map while a member joins', (_, options, hasStrongKeys) =>
    simulate(
      4,
      async (system, world) => {
        const store = await dht.start<number>(system, {
          nodes,
          partitions: 8,
          strongPrefixes: ['strong/'],
          ...options,
        });
        const subject: Subject = {
          put: (key, value) => store.put(key, value, value % 3 === 0 ? PATIENT : undefined),
          delete: (key) => store.delete(key),
          get: (key) => store.get(key),
          keys: () => store.keys(),
          increment: (key) => store.update(key, (count = 0) => count + 1),
          canIncrement: (key) => hasStrongKeys && key.startsWith('strong/'),
        };
        const run = { pick: picker(seed), sleep: (milliseconds: number) => world.sleep(milliseconds), isOver };
        await Promise.all([compareWithMap(subject, run), world.sleep(300).then(() => store.join('n4'))]);
      },
      delays,
    ),
  );

  it.each([false, true])('a cache gives the results of a Map (near: %s)', (near) =>
    simulate(
      3,
      async (system, world) => {
        const handle = await cache.start<number>(system, { nodes, near });
        const subject: Subject = {
          put: (key, value) => handle.set(key, value),
          delete: (key) => handle.delete(key),
          get: (key) => handle.get(key),
          increment: (key) => handle.increment(key),
          clear: () => handle.invalidateAll('*'),
        };
        await compareWithMap(subject, { pick: picker(seed), sleep: (time) => world.sleep(time), isOver });
      },
      delays,
    ),
  );
});
