import { expect, it } from 'vitest';
import { nodeOptions } from './node-options.ts';

it.each<[string, unknown]>([
  ['a hole in their list', Object.assign(new Array(2), { 1: { name: 'n2' } })],
  ['a name that has no text', [{ name: Symbol('n1') }]],
  ['the name of the calling thread', [{ name: 'main' }]],
  ['a name twice', [{ name: 'n1' }, { name: 'n1' }]],
])('options of nodes are refused, with a code, for %s', (_what, nodes) => {
  expect(() => nodeOptions(nodes as never)).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
});

it('a node may be given by its name alone', () => {
  expect(nodeOptions(['front', { name: 'back' }]).map(({ name }) => name)).toEqual(['front', 'back']);
});

it('an option of a node that is undefined has its default', () => {
  const left = { restarts: undefined, restartPeriod: undefined, hangTimeout: undefined, redeliver: undefined };
  expect(nodeOptions([{ name: 'n1', ...left }] as never)).toEqual(nodeOptions(1));
});
