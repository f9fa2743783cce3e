import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ROOT } from '../workspace.ts';
import { instrument } from './instrument.ts';
import { locate, type Mutation, mutationsOf } from './mutations.ts';
import { Switches } from './switches.ts';
import { simulationsOf } from './targets.ts';

const mutants = (source: string): string[] =>
  mutationsOf('a.ts', source).map((each) => {
    const start = locate(source, each);
    return source.slice(0, start) + each.new + source.slice(start + each.old.length);
  });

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

it('leaves the conditions of logging and of option validation alone, but not those of other errors', () => {
  expect(mutants('() => { if (a) log.warn(); if (b) throw optionInvalid(); }')).toEqual([]);
  expect(mutants('() => { if (a) throw conflict(); }')).toHaveLength(2);
});

it('rejects a mutation whose text is gone', () => {
  expect(() => locate('a', { id: 'm', file: 'a.ts', old: 'b', new: '' })).toThrow('a.ts does not contain "b"');
});

/** Returns a function that runs the instrumented source with some mutants switched on. */
function instrumented(source: string, mutations: readonly Mutation[], options = {}) {
  const switches = new Switches();
  const run = new Function('$switches', `return ${instrument(source, [...mutations.entries()], options)}`)(switches);
  return (active: number[], ...args: number[]) => {
    switches.reset(active);
    return { result: run(...args), reached: [...switches.reached], changed: [...switches.changed] };
  };
}

it('switches each mutant on without loading the module again, and reports all that differ', () => {
  const source =
    '(a, b) => { const saved = []; if (a > 0 && a < b) saved.push(a + b); else saved.push(0); return saved; }';
  const run = instrumented(source, mutationsOf('a.ts', source));
  for (const args of [
    [0, 1],
    [1, 1],
    [1, 2],
  ] as const) {
    const { result, changed } = run([], ...args);
    const expected = mutants(source).map((mutant) => new Function(`return ${mutant}`)()(...args));
    expect(expected.map((_, index) => run([index], ...args).result)).toEqual(expected);
    expect(changed.toSorted()).toEqual(expected.flatMap((each, index) => (`${each}` === `${result}` ? [] : [index])));
  }
});

it('switches a mutation that is only a piece of text', () => {
  const source = '(a) => { let sum = 0; if (a) for (let at = 1; at < 4; at++) sum += at; return sum; }';
  const run = instrumented(source, [{ id: 'm', file: 'a.ts', old: '1; at', new: '2; at' }]);
  expect([run([], 1).result, run([0], 1).result]).toEqual([6, 5]);
  expect([run([], 0).reached, run([], 1).reached]).toEqual([[], [0]]);
});

it('reports a constant condition as a gap if the call in it always returns that constant', () => {
  const source = '(a) => (new Set([1]).delete(a) ? 1 : 2)';
  const mutations = mutationsOf('a.ts', source);
  expect(instrumented(source, mutations)([], 1).changed).toEqual([0, 1]);
  const run = instrumented(source, mutations, { comparesConditions: true });
  expect([1, 2].map((a) => run([], a).changed.map((index) => mutations[index]?.new))).toEqual([['false'], ['true']]);
});

const known: Mutation[] = JSON.parse(readFileSync(new URL('./known.json', import.meta.url), 'utf8'));

it.each(known)('the known mutation $id still applies', ({ file, old }) => {
  expect(readFileSync(join(ROOT, file), 'utf8')).toContain(old);
});

it.each(known)('the known mutation $id has a simulation to catch it', ({ file, searches }) => {
  expect(searches ? Object.keys(searches) : simulationsOf(file)).not.toEqual([]);
});
