import { expect, test } from 'vitest';
import { hostBytes } from './host-bytes.ts';
import { SHORT_LENGTH_MAX, ShortStrings } from './short-strings.ts';

/** From bytes that hold nothing else: a look beyond the text would throw. */
function read(strings: ShortStrings, text: string): string | undefined {
  const bytes = Uint8Array.from(text, (character) => character.charCodeAt(0));
  return strings.read(hostBytes(bytes), new DataView(bytes.buffer), 0, bytes.length);
}

test.each(['a', '\0'])('texts of %j that differ in their length, or in any one place, are told apart', (filler) => {
  const strings = new ShortStrings();
  for (let length = 1; length <= SHORT_LENGTH_MAX; length++) {
    for (let place = 0; place < length; place++) {
      const having = (character: string) => (filler.repeat(place) + character).padEnd(length, filler);
      for (const text of [filler, 'b', 'b', '\x7f', filler].map(having)) expect(read(strings, text)).toBe(text);
      expect(read(strings, having('\x80'))).toBeUndefined();
    }
  }
});

test('texts that take one another’s slots are read as they are', () => {
  const strings = new ShortStrings();
  for (let word = 0; word < SHORT_LENGTH_MAX / 4; word++) {
    const texts = Array.from({ length: 5_000 }, (_, n) => `${'....'.repeat(word)}${n}`.padEnd(SHORT_LENGTH_MAX, '.'));
    expect(texts.map((text) => read(strings, text))).toEqual(texts);
  }
});
