import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Register } from '@troupe/examples/own-protocol';
import { createSystem } from 'troupe';
import { expect, it } from 'vitest';
import { SILENT } from '../actors/hosts.ts';
import { testDirectory } from '../directories.ts';
import { Prober } from './fixtures/probe.ts';

const nodes = { a: 'main', b: 'main', c: 'main' };
const patiently = { timeout: 60_000 };

it('storage.join rebuilds one lost store, but not two', async () => {
  const errors: unknown[] = [];
  const logger: typeof SILENT = { ...SILENT, error: (...entry) => void errors.push(entry) };
  await using system = await createSystem({ logger });
  const directory = testDirectory();
  const start = (...lost: string[]) => {
    for (const member of lost) rmSync(join(directory, member), { recursive: true });
    return Register.start(system, { nodes, storage: { directory, join: true } });
  };
  await using first = await start();
  await first.request({ kind: 'write', value: 'kept' }, patiently);
  await first.close();
  for (const member of Object.keys(nodes)) await (await start(member)).close();
  await using last = await start();
  expect(await last.request({ kind: 'read' }, patiently)).toMatchObject({ value: 'kept' });
  await last.close();
  expect(errors).toEqual([]);
  await expect(start('a', 'b')).rejects.toMatchObject({ code: 'TROUPE_SERVICE_STORE_MISSING' });
}, 120_000);

it('storage.join is rejected for a core without rebuild', async () => {
  await using system = await createSystem();
  const directory = testDirectory();
  await expect(Prober.start(system, { nodes, storage: { directory, join: true } })).rejects.toThrow('no rebuild');
  expect(readdirSync(directory)).toEqual([]);
});
