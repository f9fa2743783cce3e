/** `npm run test:split [-- SECONDS]`: rewrites the list of integration tests from the recorded times. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../workspace.ts';
import { INTEGRATION, INTEGRATION_PATH, listTests, splitTests } from './tiers.ts';
import { readTimes } from './times.ts';

const [limit] = process.argv.slice(2);
if (limit !== undefined && !(Number(limit) > 0)) {
  console.error(`Expected the seconds that a file of npm test may take, got ${limit}.`);
  process.exit(2);
}
const files = listTests('quick', 'integration');
const times = Object.fromEntries(Object.entries(readTimes().files).map(([path, [elapsed]]) => [path, elapsed]));
const split = (secondsMax: number): string[] => splitTests(files, INTEGRATION, times, secondsMax);

function describe(integration: readonly string[]): string {
  const quick = files.filter((path) => !integration.includes(path));
  const seconds = quick.reduce((sum, path) => sum + (times[path] ?? 0), 0);
  return `npm test has ${quick.length} files, whose times add up to ${Math.round(seconds)} s`;
}

console.log(
  `${files.filter((path) => path in times).length} of ${files.length} files have a time. Others do not move.`,
);
console.log(`Currently, ${describe(INTEGRATION)}.`);
for (const seconds of limit === undefined ? [0.5, 1, 1.5, 2, 3] : [Number(limit)])
  console.log(`With a limit of ${seconds} s, ${describe(split(seconds))}.`);
if (limit === undefined) console.log('To apply a limit, run npm run test:split -- SECONDS.');
else writeFileSync(join(ROOT, INTEGRATION_PATH), `${JSON.stringify(split(Number(limit)), undefined, 2)}\n`);
