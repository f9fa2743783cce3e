/** Programs written against a release keep working: no export, flag or error code may disappear. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import first from './7ebfb54d/public-names.json' with { type: 'json' };
import second from './0565a5db/public-names.json' with { type: 'json' };
import { exportedNames } from './exported-names.ts';
import { ROOT, troupe } from './fixtures/troupe.ts';

const missing = (names: string[], present: string[]) => names.filter((name) => !present.includes(name));

describe.each([
  ['7ebfb54d', first],
  ['0565a5db', second],
])('release %s', (_commit, released) => {
  it.each(Object.entries<string[]>(released.exports))('%s still exports its values and types', (entry, names) => {
    expect(missing(names, exportedNames(entry, import.meta.url))).toEqual([]);
  });

  it.each(Object.entries<string[]>(released.flags))('troupe %s still has its flags', (command, flags) => {
    expect(missing(flags, troupe(command, '--help').stdout.match(/--[a-z][a-z-]*/g) ?? [])).toEqual([]);
  });

  it('still has its error codes', () => {
    const list = readFileSync(join(ROOT, 'docs/errors.md'), 'utf8');
    expect(missing(released.errorCodes, list.match(/TROUPE_[A-Z_]+/g) ?? [])).toEqual([]);
  });
});
