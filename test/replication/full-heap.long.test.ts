/** On real threads, a growing state is checked while a copy fits into the heap, and no thread runs out of memory. */
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { expect, it } from 'vitest';
import type { Any } from './correct-programs.fixture.ts';
import { INTERVAL, OnPaxos, OnPbft, OnRaft } from './full-heap.fixture.ts';

const ENGINES: Any = {
  raft: [raft.start, { machine: OnRaft, nodes: ['a'] }],
  paxos: [paxos.start, { machine: OnPaxos, nodes: ['a'] }],
  pbft: [pbft.start, { machine: OnPbft, nodes: [...'abcd'], keys: deriveKeys({ nodes: [...'abcd'] }, 'test') }],
};
const PATIENT = { timeout: 60_000 };
/** About a sixth of the heap, and over half of it. */
const ROWS = { few: 25_000, many: 100_000 };
/** A snapshot is due only when the log is large in relation to the last one. */
const padding = 'x'.repeat(100_000);

it.each(Object.keys(ENGINES))(
  '%s keeps its log once a copy of the state no longer fits',
  { tags: 'full', timeout: 230_000 },
  async (name) => {
    const [start, options] = ENGINES[name];
    await using directory = await mkdtempDisposable(join(tmpdir(), 'full-heap-'));
    const nodes = options.nodes.map((name: string) => ({ name, resourceLimits: { maxOldGenerationSizeMb: 192 } }));
    const storage = { directory: directory.path, create: true };
    {
      await using system = await createSystem({ nodes, logLevel: 'fatal' });
      await using handle = await start(system, { ...options, storage });
      const addRows = async (total: number): Promise<string> => {
        for (const rows of [total, 0, 0])
          for (let left = INTERVAL; left > 0; left--) await handle.propose({ add: rows / INTERVAL, padding }, PATIENT);
        await handle.read(null, PATIENT);
        return JSON.stringify(await system.health(PATIENT));
      };
      expect(await addRows(ROWS.few)).not.toMatch(/keeps its log|cannot store/);
      expect(await addRows(ROWS.many - ROWS.few)).toMatch(/keeps its log, because it lacks the memory/);
      await handle.propose({ ban: 'mallory' }, PATIENT);
      await addRows(0);
    }
    await using system = await createSystem({ nodes, logLevel: 'fatal' });
    await using handle = await start(system, { ...options, storage });
    expect(await handle.read(null, PATIENT)).toEqual([ROWS.many, 1]);
  },
);
