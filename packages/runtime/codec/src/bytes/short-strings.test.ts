import { expect, test } from 'vitest';
import { hostBytes } from './host-bytes.ts';
import { SHORT_LENGTH_MAX, ShortStrings } from './short-strings.ts';

/** Reads from a buffer that holds only the string, so that a read past its end throws. */
function read(strings: ShortStrings, text: string): string | undefined {
  const bytes = Uint8Array.from(text, (character) => character.charCodeAt(0));
  return strings.read(hostBytes(bytes), new DataView(bytes.buffer), 0, bytes.length);
}

test.each(['a', '\0'])('strings of %j that differ in length or in one character are distinguished', (filler) => {
  const strings = new ShortStrings();
  for (let length = 1; length <= SHORT_LENGTH_MAX; length++) {
    for (let place = 0; place < length; place++) {
      const having = (character: string) => (filler.repeat(place) + character).padEnd(length, filler);
      for (const text of [filler, 'b', 'b', '\x7f', filler].map(having)) expect(read(strings, text)).toBe(text);
      expect(read(strings, having('\x80'))).toBeUndefined();
    }
  }
});

test('strings that collide in the cache are read correctly', () => {
  const strings = new ShortStrings();
  for (let word = 0; word < SHORT_LENGTH_MAX / 4; word++) {
    const texts = Array.from({ length: 5_000 }, (_, n) => `${'....'.repeat(word)}${n}`.padEnd(SHORT_LENGTH_MAX, '.'));
    expect(texts.map((text) => read(strings, text))).toEqual(texts);
  }
});
