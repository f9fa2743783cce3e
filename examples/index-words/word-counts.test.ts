import { expect, it } from 'vitest';
import { countIdentifiers } from './identifiers.ts';
import { WordCounts } from './word-counts.ts';

it('counts and merges like a Map while it grows', () => {
  const words = Array.from({ length: 20_000 }, (_, n) => `${n % 3 === 0 ? 'é' : 'w'}${(n * n) % 5_003}`);
  const [all, half] = [new WordCounts(), new WordCounts()];
  countIdentifiers(Buffer.from(words.slice(0, 1_000).join(' ')), all);
  countIdentifiers(Buffer.from(words.slice(1_000).join('.')), half);
  all.merge(half.pack());
  const expected = [...Map.groupBy(words, (word) => word)].map(([word, { length }]) => [word, length]);
  expect([...all.toMap()]).toEqual(expected);
});

it('keeps words with the same hash apart', () => {
  const counts = new WordCounts();
  for (const word of ['ab', 'ac', 'a', 'abc', 'ac']) counts.add(Buffer.from(word), 0, word.length, -1, 1);
  expect(Object.fromEntries(counts.toMap())).toEqual({ ab: 1, ac: 2, a: 1, abc: 1 });
});
