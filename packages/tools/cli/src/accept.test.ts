import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { defineRaft, KeyValueStore, keyValue, start } from '@troupe/raft/service';
import { testDirectory } from '@troupe/test/directories';
import { createSystem } from '@troupe/threads';
import { expect, test } from 'vitest';
import { accept } from './accept.ts';
import { UsageError } from './command.ts';
import { troupe } from './troupe.fixture.ts';

export const Store = defineRaft(import.meta, 'Store', keyValue());
const nodes = { a: 'main', b: 'main', c: 'main' };
const LONG = { timeout: 60_000 };

test('accepts copies from different moments, but no store that is in use', async () => {
  await using system = await createSystem({ logLevel: 'fatal' });
  const [live, copy] = [testDirectory(), testDirectory()];
  const open = (directory: string) => start(system, { machine: Store, nodes, storage: { directory, create: true } });
  for (const member of Object.keys(nodes)) {
    const handle = await open(live);
    await new KeyValueStore(handle).put(member, 1, LONG);
    await handle.close();
    cpSync(join(live, member), join(copy, member), { recursive: true });
  }
  const running = await open(live);
  expect(await troupe(['accept', copy, live])).toMatchObject({ code: 1, stderr: expect.stringContaining('LOCKED') });
  await running.close();
  await expect(open(copy)).rejects.toThrow('troupe accept');
  expect(JSON.parse((await troupe(['accept', copy, '--json'])).stdout).stores).toHaveLength(3);
  await using accepted = await open(copy);
  expect(await new KeyValueStore(accepted).get('a', LONG)).toMatchObject({ value: 1 });
}, 120_000);

test('rejects a call without a store', async () => {
  for (const args of [[], [testDirectory()]]) await expect(accept.run(args)).rejects.toBeInstanceOf(UsageError);
});
