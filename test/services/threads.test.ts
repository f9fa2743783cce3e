/** Every service on real worker threads and a real disk. This file is always part of `npm test`. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createSystem, type System } from 'troupe';
import { beforeAll, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { onDisk, onNodes } from './fixtures/scenarios.ts';
import { NAME, SUBJECTS } from './fixtures/subjects.ts';

// The services share the threads, which take much longer to load them than to test one.
let system: System;
beforeAll(async () => {
  system = await createSystem({ nodes: 2, logLevel: 'fatal', askTimeout: 60_000 });
  return () => system[Symbol.asyncDispose]();
});

const openToOthers = (root: string): string[] =>
  readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((name) => statSync(join(root, name)).mode & 0o077);

for (const [id, subject] of Object.entries(SUBJECTS))
  it(`${id}: accepts a write on worker threads${onDisk(subject) ? ', and keeps it in private files' : ''}`, async () => {
    const root = testDirectory();
    const directory = join(root, 'new', 'data');
    const start = (create: boolean) =>
      subject.start(system, {
        name: NAME,
        ...onNodes(subject, ['n1', 'n2']),
        storage: onDisk(subject) ? { directory, create } : 'memory',
      });
    await using service = await start(true);
    const receipt = await subject.write(service, 1, { timeout: 60_000 }, system);
    expect(await subject.holds(service, receipt, system)).toBe(true);
    if (!onDisk(subject)) return;
    await service.close();
    await using reopened = await start(false);
    expect(await subject.holds(reopened, receipt, system)).toBe(true);
    await (reopened as { backup?(file: string): Promise<unknown> }).backup?.(join(root, 'backup'));
    await reopened.close();
    if (process.platform !== 'win32') expect(openToOthers(root)).toEqual([]);
  });
