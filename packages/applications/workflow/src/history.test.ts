import { expect, it } from 'vitest';
import { consistentPrefix, entriesOf, type Input, type Turn } from './history.ts';

const value = new Uint8Array(1);
const turn = (input: Input, ...steps: string[]): Turn => ({
  at: 0,
  input,
  ...(steps.length > 0 && { decisions: { commands: steps.map((name) => ({ kind: 'step', name })) } }),
});
const outcome = (index: number, ...steps: string[]) => turn({ type: 'outcome', index, value }, ...steps);

it.each([
  ['keeps inputs that wait for the function', [outcome(1)], ['a completed', 'b completed']],
  ['ends before the outcome of a step that was not read', [outcome(2)], ['a completed', 'b pending']],
  ['gives no step the outcome of one that was not read', [outcome(1, 'd'), outcome(2)], ['a completed', 'b pending']],
])('a history that is read in pages %s', (_name, secondPage, expected) => {
  const firstPage = [turn({ type: 'start', value }, 'a', 'b'), outcome(0)];
  const [, ...steps] = entriesOf(consistentPrefix([...firstPage, ...secondPage]));
  expect(steps.map(({ name, status }) => `${name} ${status}`)).toEqual(expected);
});
