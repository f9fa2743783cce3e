/** On real threads, a state that fills most of its heap is checked without a crash. */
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
const ROWS = 100_000;
/** A snapshot is due only when the log is large in relation to the last one. */
const padding = 'x'.repeat(100_000);

it.each(Object.keys(ENGINES))(
  '%s checks a state that fills over half of its heap',
  { tags: 'full', timeout: 230_000 },
  async (name) => {
    const [start, options] = ENGINES[name];
    await using directory = await mkdtempDisposable(join(tmpdir(), 'full-heap-'));
    const nodes = options.nodes.map((name: string) => ({ name, resourceLimits: { maxOldGenerationSizeMb: 192 } }));
    await using system = await createSystem({ nodes, logLevel: 'fatal' });
    await using handle = await start(system, { ...options, storage: { directory: directory.path, create: true } });
    const writeInterval = async (rows: number): Promise<void> => {
      for (let left = INTERVAL; left > 0; left--) {
        await handle.read(null, PATIENT);
        await handle.propose({ add: rows / INTERVAL, padding }, PATIENT);
      }
    };
    for (const rows of [ROWS, 0, 0]) await writeInterval(rows);
    expect(await handle.read(null, PATIENT)).toEqual([ROWS, 0]);
    expect(JSON.stringify(await system.health(PATIENT))).not.toMatch(/keeps its log|cannot store/);
    await handle.propose({ ban: 'mallory' }, PATIENT);
    for (const rows of [0, 0]) await writeInterval(rows);
    expect(await handle.read(null, PATIENT)).toEqual([ROWS, 1]);
    expect(JSON.stringify(await system.health(PATIENT))).toMatch(/keeps its log.*lacks the memory.*state\.banned/);
  },
);
