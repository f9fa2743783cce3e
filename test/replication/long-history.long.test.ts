import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { KeyValueStore, start } from 'troupe/raft';
import { expect, it, onTestFinished } from 'vitest';
import { OnRaft } from './long-history.fixture.ts';

const patient = { timeout: 60_000 };

it('a full store with a long history survives overwrites, and answers after a crash with the same heap', {
  tags: 'full',
  timeout: 230_000,
}, async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-history-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const nodes = [{ name: 'a', resourceLimits: { maxOldGenerationSizeMb: 128 } }];
  await using system = await createSystem({ nodes, logLevel: 'fatal' });
  let crashes = 0;
  system.onEvent(({ type }) => void (crashes += Number(type === 'node-down')));
  await using handle = await start(system, { machine: OnRaft, nodes: ['a'], storage: { directory, create: true } });
  const store = new KeyValueStore(handle);
  const accepted = new Map<number, string>();
  /** Writes 2 MB, and returns false if the guard rejects that. */
  async function write(prefix: number, version: number): Promise<boolean> {
    const value = `${version}`.padEnd(50_000, '.');
    const success = Array.from({ length: 40 }, (_, at) => ({ kind: 'put', key: `${prefix}/${at}`, value }) as const);
    try {
      await store.transaction({ success }, patient);
    } catch (error) {
      expect(error).toMatchObject({ code: 'TROUPE_SERVICE_MEMORY_FULL' });
      return false;
    }
    accepted.set(prefix, value);
    return true;
  }
  for (let prefix = 0; await write(prefix, 0); prefix++);
  for (let version = 1; version <= 40; version++) await write(0, version);
  expect([crashes, accepted.size > 20]).toEqual([0, true]);

  await system.kill('a');
  for (const [prefix, value] of accepted)
    expect((await store.get(`${prefix}/39`, patient))?.value === value).toBe(true);
  expect(crashes).toBe(1);
});
