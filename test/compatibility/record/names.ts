/** `node names.ts FOLDER` records the exports, flags and error codes of the checkout that it runs in. */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { exportedNames } from '../exported-names.ts';
import type { PublicNames } from '../fixtures/releases.ts';
import { troupe } from '../fixtures/troupe.ts';

const matches = (text: string, pattern: RegExp): string[] => [...new Set(text.match(pattern))].sort();
const write = (file: string, value: unknown): void =>
  writeFileSync(join(process.argv[2] as string, file), `${JSON.stringify(value, null, 2)}\n`);

const entries = globSync('packages/{*,*/*}/package.json').flatMap((path) => {
  const { name, exports } = JSON.parse(readFileSync(path, 'utf8')) as { name: string; exports: object };
  return Object.keys(exports).flatMap((entry) => (entry.startsWith('./internal') ? [] : [name + entry.slice(1)]));
});
const names: PublicNames = {};
for (const entry of entries.sort()) {
  const values = Object.keys(await import(entry));
  names[entry] = { values, types: exportedNames(entry, import.meta.url).filter((name) => !values.includes(name)) };
}
write('public-names.json', names);

const commands = matches(troupe('--help').stdout, /(?<=^ {2})[a-z]+/gm);
write('flags-and-codes.json', {
  flags: Object.fromEntries(commands.map((name) => [name, matches(troupe(name, '--help').stdout, /--[a-z][a-z-]*/g)])),
  errorCodes: matches(readFileSync('docs/errors.md', 'utf8'), /TROUPE_[A-Z_]*[A-Z]\b/g),
});
