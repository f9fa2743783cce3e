import { drawAsHtml, drawForTerminal } from '@troupe/sim';
import { expect, it } from 'vitest';
import { SIMULATIONS } from '../../packages/tools/simulations/src/registry.ts';
import { EXAMPLE_TITLES, TITLES, titleOf, withTitle } from '../../packages/tools/simulations/src/titles.ts';

const load = (name: string): Promise<{ default: unknown }> | undefined =>
  name in EXAMPLE_TITLES
    ? import(new URL(`../../examples/${name}/simulation.ts`, import.meta.url).href)
    : SIMULATIONS[name]?.();

it.each(['broadcast', 'commit', 'raft', 'snapshot', ...Object.keys(EXAMPLE_TITLES)])(
  'every title of %s belongs to a property',
  async (name) => {
    type Parts = Partial<Record<'always' | 'finally' | 'eventually' | 'sometimes', object>>;
    const simulation = (await load(name))?.default as Parts & { exploration?: { instead?: Parts } };
    const names = [simulation, simulation.exploration?.instead].flatMap((parts) =>
      Object.keys({ ...parts?.always, ...parts?.finally, ...parts?.eventually, ...parts?.sometimes }),
    );
    expect(Object.keys(TITLES[name] as object).filter((property) => !names.includes(property))).toEqual([]);
  },
);

it('diagrams show the title, and the violation keeps the name', () => {
  const verdict = withTitle('raft', { kind: 'always', property: 'what counts is on disk', message: 'no', at: 1 });
  expect(verdict.property).toBe('what counts is on disk');
  for (const draw of [drawForTerminal, drawAsHtml])
    expect(draw({ title: 'raft', events: [], verdict })).toContain('counted votes and acknowledgements are durable');
});

it('the properties of other simulations keep their names', () => {
  expect(titleOf('mine', 'nothing goes back')).toBe('nothing goes back');
  expect(titleOf('raft', 'constructor')).toBe('constructor');
});
