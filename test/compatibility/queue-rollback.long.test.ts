import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import * as queue from 'troupe/queue';
import { expect, it } from 'vitest';
import { suiteDirectory } from '../directories.ts';
import { checkOut, hasCommit } from './fixtures/releases.ts';

const RELEASE = '2e47acb2';
const Jobs = queue.defineQueue(import.meta, 'Jobs');
const directory = join(suiteDirectory(), 'queues');

it.skipIf(!hasCommit(RELEASE))(
  'queue: loses no message in a rollback and a second upgrade',
  { timeout: 180_000 },
  async () => {
    await using system = await createSystem();
    const open = () => queue.start(system, { queues: [Jobs], storage: { directory } });
    {
      await using queues = await open();
      for (const priority of [-1, 0, 1]) await queues.enqueue(Jobs, priority, { priority });
      for (const payload of ['a', 'cancelled', 'b']) await queues.enqueue(Jobs, payload, { orderingKey: 'k' });
      await queues.cancel(Jobs, 5);
    }
    using release = checkOut(RELEASE);
    const output = execFileSync(
      process.execPath,
      [join(release.path, 'test/compatibility/fixtures/queue-worker.ts'), directory],
      { timeout: 120_000 },
    );
    expect(JSON.parse(String(output))).toEqual([-1, 0, 1, 'a', 'b', 'cancelled']);
    await using queues = await open();
    expect(await queues.stats(Jobs)).toMatchObject({ depth: 1, ready: 0, delayed: 1, blocked: 0 });
    expect(await queues.get(Jobs, 7)).toMatchObject({ payload: 'from 0.2', state: 'delayed' });
  },
);
