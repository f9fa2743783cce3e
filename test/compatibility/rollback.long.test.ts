import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { checkOut, hasCommit } from './fixtures/releases.ts';
import { ROOT } from './fixtures/troupe.ts';

/** The last release that applied commands on arrival. */
const RELEASE = 'c74be584';
const LARGE = { rows: Array.from({ length: 30 }, (_, id) => ({ id })) };
const onAllEngines = (value: unknown) => Array(3).fill(value);

it.skipIf(!hasCommit(RELEASE))(
  'raft, paxos, pbft: release 0.8 rejects a store once it has commands of a later release (needs Git)',
  { tags: 'full', timeout: 300_000 },
  async () => {
    using release = checkOut(RELEASE, 'packages', 'package.json');
    const directory = testDirectory();
    async function run(root: string, ...values: unknown[]): Promise<unknown> {
      const program = join(root, 'test/compatibility/fixtures/rollback-store.ts');
      const args = [program, directory, ...values.map((value) => JSON.stringify(value))];
      return JSON.parse((await promisify(execFile)(process.execPath, args, { cwd: root })).stdout);
    }

    expect(await run(ROOT)).toEqual(onAllEngines(null));
    expect(await run(release.path, 'first')).toEqual(onAllEngines(null));
    expect(await run(ROOT, LARGE)).toEqual(onAllEngines('first'));
    expect(await run(release.path)).toEqual(onAllEngines(expect.stringContaining('Start it with Troupe 0.9')));
    expect(await run(ROOT)).toEqual(onAllEngines(LARGE));
  },
);
