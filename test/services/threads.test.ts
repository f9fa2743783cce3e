/** Every service on real worker threads and a real disk. This file is always part of `npm test`. */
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

for (const [id, subject] of Object.entries(SUBJECTS))
  it(`${id}: accepts a write on worker threads${onDisk(subject) ? ', and has it after reopening' : ''}`, async () => {
    const directory = testDirectory();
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
  });
