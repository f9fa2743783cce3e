import { expect, it } from 'vitest';
import { nodeOptions } from './node-options.ts';

it.each<[string, unknown]>([
  ['a hole in the list', Object.assign(new Array(2), { 1: { name: 'n2' } })],
  ['a name that is not a string', [{ name: Symbol('n1') }]],
  ['the name of the calling thread', [{ name: 'main' }]],
  ['a duplicate name', [{ name: 'n1' }, { name: 'n1' }]],
])('node options are rejected for %s', (_what, nodes) => {
  expect(() => nodeOptions(nodes as never)).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
});

it('a node can be specified by its name alone', () => {
  expect(nodeOptions(['front', { name: 'back' }]).map(({ name }) => name)).toEqual(['front', 'back']);
});

it('an undefined node option gets its default', () => {
  const left = { restarts: undefined, restartPeriod: undefined, hangTimeout: undefined, redeliver: undefined };
  expect(nodeOptions([{ name: 'n1', ...left }] as never)).toEqual(nodeOptions(1));
});
