/** Checks that the simulation finds each mistake, and passes the correct service. Arguments select some of these. */
import assert from 'node:assert/strict';
import { runSeeds } from 'troupe/vitest';

const SIMULATION = new URL('./simulation.ts', import.meta.url);
const VIOLATED: Record<string, string | undefined> = {
  'blind-retry': 'no deposit counts twice',
  'lost-update': 'no deposit is lost',
  correct: undefined,
};

const [names, chosen] = [Object.keys(VIOLATED), process.argv.slice(2)];
if (chosen.some((name) => !names.includes(name))) {
  console.log(`Usage: node main.ts [${names.join(' | ')} …]`);
  process.exit(chosen.includes('--help') ? 0 : 2);
}

for (const name of chosen.length > 0 ? chosen : names) {
  const property = VIOLATED[name];
  process.env['MISTAKE'] = name;
  const seeds = property === undefined ? 20 : 500;
  const search = runSeeds({ seeds, workers: 1, stallMilliseconds: 60_000 }, SIMULATION);
  const report = await search.then(
    () => undefined,
    ({ message }: Error) => message.replace(/^Expected .*\n/, ''),
  );
  console.log(`--- ${name}\n${report ?? `No violation in ${seeds} seeds.`}`);
  if (property === undefined) assert.equal(report, undefined);
  else assert.match(report ?? '', new RegExp(`'${property}'.*Shrunk to.*COMMIT`, 's'));
}
