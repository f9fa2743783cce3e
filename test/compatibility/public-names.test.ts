/** Programs written against a release keep working: no export, flag or error code may disappear. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { exportedNames } from './exported-names.ts';
import { type PublicNames, RELEASES, readPinned } from './fixtures/releases.ts';
import { ROOT, troupe } from './fixtures/troupe.ts';

type FlagsAndCodes = { readonly flags: Record<string, string[]>; readonly errorCodes: string[] };

const missing = (names: string[], present: string[]) => names.filter((name) => !present.includes(name));
const helpTexts: Record<string, string> = {};

describe.each(RELEASES)('release %s', (commit) => {
  const names = readPinned<PublicNames>(commit, 'public-names.json');
  const { flags, errorCodes } = readPinned<FlagsAndCodes>(commit, 'flags-and-codes.json');

  it.each(Object.entries(names))('%s still exports its values and types', async (entry, { values, types }) => {
    const module = await import(entry);
    expect(values.filter((name) => module[name] === undefined)).toEqual([]);
    expect(missing(types, exportedNames(entry, import.meta.url))).toEqual([]);
  });

  it.each(Object.entries(flags))('troupe %s still has its flags', (command, released) => {
    helpTexts[command] ??= troupe(command, '--help').stdout;
    expect(missing(released, helpTexts[command].match(/--[a-z][a-z-]*/g) ?? [])).toEqual([]);
  });

  it('still has its error codes', () => {
    const list = readFileSync(join(ROOT, 'docs/errors.md'), 'utf8');
    expect(missing(errorCodes, list.match(/TROUPE_[A-Z_]+/g) ?? [])).toEqual([]);
  });
});
