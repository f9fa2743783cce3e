/** Troupe's entities on the main thread, with the embedded store. */
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { startEntities } from 'troupe/entity';
import { liveHeapBytes } from '../harness/heap.ts';
import { type Bench, type Outcome, timed } from '../harness/outcome.ts';
import { residentBytes } from '../peers/http/counter-server.ts';
import { ACTIVE_MAX, cycle, httpWorkloads, KEYS } from '../workloads/entities.ts';
import { scratch } from '../workloads/storage.ts';
import type { Prepare } from './subject.ts';
import { Counter } from './troupe.entities.counter.ts';

const SERVER = join(import.meta.dirname, 'troupe.entities.server.ts');
const MIB = 2 ** 20;

export const entities: Readonly<Record<string, Prepare>> = {
  ...httpWorkloads((port, folder) => [process.execPath, ...process.execArgv, SERVER, String(port), folder]),
  'increment-256': increments,
  activation,
  'memory-100k-keys': () => memory('100k-keys', 100_000),
  'memory-1m-keys': () => memory('1m-keys', 1_000_000),
};

async function openCounters(activeMax: number) {
  const { folder: directory, remove } = scratch();
  const system = await createSystem({ logLevel: 'error' });
  await startEntities(system, { entities: [Counter], store: { directory }, activeMax });
  return {
    /** Asks `count` times. `handled` is the number of replies that equal `expected(index of the ask)`. */
    ask(
      kind: 'increment' | 'read',
      count: number,
      inFlight: number,
      nextKey: () => number,
      expected: (index: number) => number,
    ): Promise<Outcome> {
      let sent = 0;
      let correct = 0;
      const client = async (): Promise<void> => {
        while (sent < count) {
          const value = expected(sent++);
          if ((await system.entity(Counter, `key-${nextKey()}`).ask[kind]()) === value) correct++;
        }
      };
      const work = () => Promise.all(Array.from({ length: inFlight }, client));
      return timed(count, work, () => correct);
    },
    async close(): Promise<void> {
      await system[Symbol.asyncDispose]();
      remove();
    },
  };
}

async function increments(): Promise<Bench> {
  const { ask, close } = await openCounters(KEYS);
  const nextKey = cycle(KEYS);
  let total = 0;
  return { run: (count) => ask('increment', count, 256, nextKey, () => Math.floor(total++ / KEYS) + 1), close };
}

/** Writes `keys` entities once. Reads then visit them in order, so each has been passivated before it is read. */
async function passivated(keys: number, activeMax: number) {
  const { ask, close } = await openCounters(activeMax);
  const nextKey = cycle(keys);
  await ask('increment', keys, Math.min(activeMax, 1_024), nextKey, () => 1);
  return { read: (count: number, inFlight: number) => ask('read', count, inFlight, nextKey, () => 1), close };
}

async function activation(): Promise<Bench> {
  const { read, close } = await passivated(10 * KEYS, KEYS);
  return {
    async run(count) {
      const outcome = await read(count, 1);
      return { ...outcome, figures: { activation: (1_000 * outcome.milliseconds) / count } };
    },
    close,
  };
}

async function memory(name: string, keys: number): Promise<Bench> {
  const { read, close } = await passivated(keys, ACTIVE_MAX);
  return {
    async run(count) {
      const outcome = await read(count, 256);
      const bytes = { heap: liveHeapBytes(), ...residentBytes(process.pid) };
      const figures = Object.entries(bytes).map(([kind, value]) => [`${kind}-${name}`, value / MIB]);
      return { ...outcome, figures: Object.fromEntries(figures) };
    },
    close,
  };
}
