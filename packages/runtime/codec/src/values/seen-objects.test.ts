import { expect, test } from 'vitest';
import { SeenObjects } from './seen-objects.ts';

test('objects are numbered in order of appearance, however many there are', () => {
  const seen = new SeenObjects();
  for (const size of [0, 1, 2, 3, 10, 95, 96, 97, 98, 99, 150]) {
    const objects = Array.from({ length: size }, () => ({}));
    for (const [number, object] of objects.entries()) {
      expect(seen.meet(object)).toBe(-1);
      expect(seen.count).toBe(number + 1);
      seen.make(number, [object]);
      for (const [known, before] of objects.slice(0, number + 1).entries()) expect(seen.meet(before)).toBe(known);
    }
    for (const [number, object] of objects.entries()) expect(seen.made(number)).toEqual([object]);
    seen.clear();
    expect(seen.count).toBe(0);
  }
});

test('objects visited since a mark can be forgotten and renumbered', () => {
  for (const before of [0, 1, 5, 20, 60, 96, 97, 98, 150, 2 ** 15 - 20, 50_000]) {
    const seen = new SeenObjects();
    seen.mark();
    const objects = Array.from({ length: before + 50 }, () => ({}));
    for (const object of objects.slice(0, before)) seen.meet(object);
    const mark = seen.mark();
    for (const object of objects.slice(before)) seen.meet(object);
    seen.forget(mark);
    const again = [...objects.slice(0, before), ...objects.slice(before).reverse()];
    expect(again.map((object) => seen.meet(object))).toEqual(again.map((_, at) => (at < before ? at : -1)));
    expect(again.map((object) => seen.meet(object))).toEqual([...again.keys()]);
  }
});
