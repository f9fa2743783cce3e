/**
 * `node test/compatibility/record/main.ts COMMIT [PROGRAM]` records samples of the stored data of a release.
 * The recording programs run on that commit, because data from later code would prove nothing.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { checkOut } from '../fixtures/releases.ts';

const [commit, program = 'data'] = process.argv.slice(2);
if (commit === undefined) throw new Error('Name the release: node main.ts COMMIT');
using release = checkOut(commit);
const output = join(import.meta.dirname, '..', commit);
mkdirSync(output, { recursive: true });
execFileSync(process.execPath, [`test/compatibility/record/${program}.ts`, output], {
  cwd: release.path,
  stdio: 'inherit',
});
