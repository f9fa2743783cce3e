/**
 * `npm run test:long`: the `*.long.test.ts` files. With `TROUPE_LONG=short`, as in CI, the tests that have a size run a
 * small one. The full form also runs the fast tests that use `test/repetitions.ts`,
 * a matrix or the tag `full`.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { testConfig } from './scripts/test/config.ts';
import { listTests } from './scripts/test/tiers.ts';
import { ROOT } from './scripts/workspace.ts';

const SHORT_SIZES = {
  TROUPE_SOAK_SECONDS: '10',
  TROUPE_KILLS: '1',
  TROUPE_TORTURE_FRAMES: '50000',
  TROUPE_HOSTILE_FRAMES: '5000',
  TROUPE_CHECK_RUNS: '200',
};

const isShort = process.env['TROUPE_LONG'] === 'short';
if (isShort) for (const [name, size] of Object.entries(SHORT_SIZES)) process.env[name] ??= size;
else process.env['TROUPE_LONG'] = 'full';

const isNamed = (path: string): boolean => process.argv.some((argument) => argument.endsWith(path));
const hasFullForm = (path: string): boolean =>
  /\/(repetitions|matrix|scenarios)(\.ts)?';|tags: 'full'/.test(readFileSync(join(ROOT, path), 'utf8'));
const fast = listTests('quick', 'integration').filter((path) => isNamed(path) || (!isShort && hasFullForm(path)));

export default testConfig([...listTests('long'), ...fast], { isLong: true });
