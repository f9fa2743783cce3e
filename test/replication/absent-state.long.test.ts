/** Events that arrive while a member has released its state to check a snapshot. A simulated clock leaves no time for them. */
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { CHANNEL, OnPaxos, OnPbft, OnRaft } from './absent-state.fixture.ts';
import type { Any } from './correct-programs.fixture.ts';

const ENGINES: Any = {
  raft: [raft, { machine: OnRaft, nodes: ['a'] }],
  paxos: [paxos, { machine: OnPaxos, nodes: ['a'] }],
  pbft: [pbft, { machine: OnPbft, nodes: [...'abcd'], keys: deriveKeys({ nodes: [...'abcd'] }, 'test') }],
};
const PATIENT = { timeout: 30_000 };

/** Writes until a check has begun. Returns the last count, and the write that may still be in flight. */
async function writeUntilCheck(handle: Any): Promise<[number, Promise<unknown>]> {
  const channel = new BroadcastChannel(CHANNEL);
  const begun = once(channel, 'message').then(() => channel.close());
  for (let count = 0; ; count++) {
    const write = handle.propose(null, PATIENT);
    if ((await Promise.race([begun, write])) === undefined) return [count, write.catch(() => {})];
  }
}

describe.each(Object.keys(ENGINES))('a member of %s that checks in place', { timeout: 120_000 }, (name) => {
  const [service, options] = ENGINES[name];
  const settings = { nodes: options.nodes, logLevel: 'error' } as const;

  it.each(['a stop', 'a health report', 'a backup'])('loses nothing through %s', async (event) => {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'absent-state-'));
    const storage = { directory: join(directory.path, 'data'), create: true };
    let count: number;
    {
      await using system = await createSystem(settings);
      await using handle = await service.start(system, { ...options, storage });
      const [acknowledged, write] = await writeUntilCheck(handle);
      count = acknowledged;
      if (event === 'a health report') expect(await system.health(PATIENT)).toMatchObject({ isHealthy: true });
      if (event === 'a backup') await handle.backup(join(directory.path, 'backup'), PATIENT);
      if (event !== 'a stop') await write;
    }
    await using system = await createSystem(settings);
    await using handle = await service.start(system, { ...options, storage });
    expect(event === 'a stop' ? [count, count + 1] : [count + 1]).toContain(await handle.read(null, PATIENT));
  });

  // PBFT checks only the checkpoints of a replica with a store, which a system snapshot omits.
  it.skipIf(name === 'pbft')('is saved whole by a system snapshot', async () => {
    const inMemory = { ...options, storage: 'memory' };
    await using saved = await createSystem(settings);
    const [count] = await writeUntilCheck(await service.start(saved, inMemory));
    const restore = await saved.snapshot();
    await using system = await createSystem({ ...settings, restore });
    await using handle = await service.attach(system, name === 'raft' ? inMemory : { machine: options.machine });
    expect([count, count + 1]).toContain(await handle.read(null, PATIENT));
  });
});
