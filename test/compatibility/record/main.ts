/**
 * `node test/compatibility/record/main.ts COMMIT [names|data]` records the public names of a release, and samples of
 * its stored data. The recording programs run on that commit, because data from later code would prove nothing.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { checkOut } from '../fixtures/releases.ts';

const [commit, only] = process.argv.slice(2);
if (commit === undefined) throw new Error('Name the release: node main.ts COMMIT [names|data]');
using release = checkOut(commit);
const output = join(import.meta.dirname, '..', commit);
mkdirSync(output, { recursive: true });
for (const part of only === undefined ? ['names', 'data'] : [only])
  execFileSync(process.execPath, [`test/compatibility/record/${part}.ts`, output], {
    cwd: release.path,
    stdio: 'inherit',
  });
