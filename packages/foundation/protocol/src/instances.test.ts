import { expect, test } from 'vitest';
import { registerClass } from './classes.ts';
import { instanceFrom } from './instances.ts';
import { clonePlain, fingerprint } from './plain-data.ts';

class Tags {
  readonly #list: string[];
  constructor(list: string[]) {
    this.#list = list;
  }
  get list(): string[] {
    return this.#list;
  }
}
registerClass('test.Tags', Tags, { encode: (tags) => tags.list, decode: (list) => new Tags(list) });

test('an instance of a registered class is cloned through its data', () => {
  const tags = new Tags(['a']);
  const [clone] = clonePlain([tags]);
  tags.list.push('b');
  expect(clone).toBeInstanceOf(Tags);
  expect(clone?.list).toEqual(['a']);
});

test('the fingerprint of an instance depends on its class and its data', () => {
  const other = instanceFrom({ name: 'test.Other', data: ['a'] });
  const prints = [new Tags(['a']), new Tags(['a']), new Tags(['b']), ['a'], other].map(fingerprint);
  expect(prints[0]).toBe(prints[1]);
  expect(new Set(prints).size).toBe(4);
});
