import { expect, it } from 'vitest';
import { selectSteps } from './selection.ts';
import type { Step } from './step.ts';

const STEPS = [
  { name: 'verify: types' },
  { name: 'verify: links' },
  { name: 'pack', needs: 'verify: types' },
] as Step[];
const select = (...names: string[]): string[] => selectSteps(STEPS, names).map(({ name }) => name);

it('selects steps by the start of their names, with the steps that they need', () => {
  expect(select()).toHaveLength(3);
  expect(select('verify')).toEqual(['verify: types', 'verify: links']);
  expect(select('pack')).toEqual(['verify: types', 'pack']);
});

it('rejects a name that selects nothing', () => {
  expect(() => select('pack', 'links')).toThrow("'links'");
});
