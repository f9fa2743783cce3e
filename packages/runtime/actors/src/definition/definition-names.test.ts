import { expect, test } from 'vitest';
import { reserveName } from './definition-names.ts';

const url = 'file:///module.ts';

test('a module that is evaluated again may reuse a name, but only once', () => {
  const [first, second] = [
    { url, dirname: '/' },
    { url, dirname: '/' },
  ];
  reserveName('actor', url, 'Reloaded', first);
  reserveName('actor', url, 'Reloaded', second);
  expect(() => reserveName('actor', url, 'Reloaded', second)).toThrow(/defined twice.*inside a function\.$/);
});

test('a handwritten meta object does not count as a new evaluation', () => {
  reserveName('task', url, 'handwritten', { url });
  expect(() => reserveName('task', url, 'handwritten', { url })).toThrow(/defined twice.*evaluated again/);
});

test('an actor and a task may have the same name', () => {
  reserveName('actor', url, 'both');
  expect(() => reserveName('task', url, 'both')).not.toThrow();
});
