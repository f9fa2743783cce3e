import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ROOT } from '../workspace.ts';
import { applyMutation, type Mutation, mutationsOf } from './mutations.ts';

const mutants = (source: string): string[] => mutationsOf('a.ts', source).map((each) => applyMutation(source, each));

it('mutates conditions, operands, operators and statements', () => {
  expect(mutants('() => { if (a && b < c) save(); }')).toEqual([
    '() => { if (true) save(); }',
    '() => { if (false) save(); }',
    '() => { if (a) save(); }',
    '() => { if (b < c) save(); }',
    '() => { if (a && b <= c) save(); }',
    '() => { if (a && b < c) ; }',
  ]);
});

it('tells equal texts apart by their position', () => {
  expect(mutants("() => ['§', a + 1, a + 1]")).toEqual(["() => ['§', a - 1, a + 1]", "() => ['§', a + 1, a - 1]"]);
});

it('leaves constants, assertions, logging and error messages alone', () => {
  expect(mutants('const A = 1 + 2; () => { assert(a < b); host.log.warn(a + b); throw new Error(a + b); }')).toEqual(
    [],
  );
});

it('rejects a mutation whose text is gone', () => {
  expect(() => applyMutation('a', { id: 'm', file: 'a.ts', old: 'b', new: '' })).toThrow('a.ts does not contain "b"');
});

const known: Mutation[] = JSON.parse(readFileSync(new URL('./known.json', import.meta.url), 'utf8'));

it.each(known)('the known mutation $id still applies', ({ file, old }) => {
  expect(readFileSync(join(ROOT, file), 'utf8')).toContain(old);
});
