import { expect, test } from 'vitest';
import { stopWaves } from './stop-order.ts';

/** Each word is a child in start order, and its first letter is its definition. Waves are separated by bars. */
function wavesOf(started: string): string {
  const definitions = new Map<unknown, object>();
  const children = started.split(' ').map((name) => {
    if (!definitions.has(name[0])) definitions.set(name[0], {});
    return { name, argument: undefined, ref: { interface: definitions.get(name[0]) as object } };
  });
  return stopWaves(children)
    .map((wave) => wave.map(({ name }) => name).join(' '))
    .join(' | ');
}

test.each([
  ['children of one definition stop together', 'c1 c2 c3', 'c3 c2 c1'],
  ['different definitions stop in reverse start order', 'a1 b1 c1', 'c1 | b1 | a1'],
  ['a pool outlives its users', 'd1 d2 c1 c2', 'c2 c1 | d2 d1'],
  ['a service that started late outlives the users that started after it', 'c1 d1 c2 c3', 'c3 c2 | d1 | c1'],
  ['a late sibling does not pull an early one forward', 'd1 c1 c2 d2', 'd2 | c2 c1 | d1'],
  ['interleaved definitions need few waves', 's1 c1 s2 c2 s3 c3 s4', 'c3 c2 | s4 s3 s2 | c1 | s1'],
])('%s', (_name, started, stopped) => {
  expect(wavesOf(started)).toBe(stopped);
});
