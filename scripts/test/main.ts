/**
 * `npm test`, `npm run test:integration` and `npm run test:long`: runs Vitest, with the name of a package standing for
 * all of its tests.
 */
import { runTool, TOOL_ENV } from '../run-tool.ts';
import { SHARED_SUITES } from '../verify/test-layout.ts';
import { readPackageFolders, readSources } from '../workspace.ts';
import { planCommand } from './command.ts';

/** On Windows, the `vitest` command can only be started through a shell. */
const VITEST = [process.execPath, 'node_modules/vitest/vitest.mjs', 'run'] as const;

const given = process.argv.slice(2);
const QUIET = ['--reporter=minimal', '--reporter=./scripts/test/progress.ts'];
const reporters = given.some((argument) => argument.startsWith('--reporter')) ? [] : QUIET;
const shared = SHARED_SUITES.flatMap((suite) => readSources(`test/${suite}`));
const { tier, runs } = planCommand(given, readPackageFolders(), shared);
Object.assign(TOOL_ENV, { TROUPE_TIER: tier });
const tags = tier === 'quick' && process.env['TROUPE_LONG'] !== 'full' ? ['--tags-filter=!full'] : [];
for (const args of runs) if (!(await runTool([...VITEST, ...args, ...tags, ...reporters]))) process.exitCode = 1;
