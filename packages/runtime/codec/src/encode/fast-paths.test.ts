/** Tests the fast paths that skip bookkeeping when consecutive frames use the same buffer, as in a ring buffer. */
import { expect, test } from 'vitest';
import { Token } from '../bytes/wire.ts';
import { Decoder } from '../decode/decoder.ts';
import { nodeInspector } from '../testing/node-inspector.fixture.ts';
import { move } from '../values/marks.ts';
import { DEPTH_MAX } from '../values/rules.ts';
import { Encoder } from './encoder.ts';

const MALFORMED = expect.objectContaining({ code: 'TROUPE_FRAME_MALFORMED' });
const FIRST_SHAPE = 0x40;

function stream() {
  const [encoder, decoder] = [new Encoder({ inspector: nodeInspector }), new Decoder()];
  const memory = new Uint8Array(4 * DEPTH_MAX);
  const encode = (value: unknown): number => encoder.encodeInto(value, memory, 0, memory.length);
  const send = (value: unknown): unknown => decoder.decode(memory, 0, encode(value));
  const forge = (bytes: readonly number[]): unknown => {
    memory.set(bytes);
    return decoder.decode(memory, 0, bytes.length);
  };
  return { encoder, decoder, memory, encode, send, forge };
}

test('a malformed frame does not undo the announcements of earlier frames', () => {
  const { send, forge } = stream();
  for (let n = 0; n < 2; n++) send({ n });
  expect(() => forge([0xc1])).toThrow(MALFORMED);
  expect(send({ n: 2 })).toEqual({ n: 2 });
});

test('the buffers transferred with a frame are not available to the next frame', () => {
  const { encoder, decoder, memory, encode } = stream();
  const buffer = new ArrayBuffer(8);
  const end = encode(move(buffer));
  expect(decoder.decode(memory, 0, end, encoder.transfers)).toBe(buffer);
  expect(() => decoder.decode(memory, 0, end)).toThrow(MALFORMED);
});

test('a root object of a known shape counts towards the depth limit', () => {
  const { send, forge } = stream();
  for (let n = 0; n < 20; n++) send({ next: null });
  const nested = (levels: number): number[] => [...new Array<number>(levels).fill(FIRST_SHAPE), Token.Nil];
  expect(forge(nested(DEPTH_MAX))).toHaveProperty('next.next');
  expect(() => forge(nested(DEPTH_MAX + 1))).toThrow(MALFORMED);
});

test('a number is not encoded during another value or past the limit', () => {
  const { encoder, memory, send } = stream();
  const value = {
    get end(): number {
      return encoder.encodeUsual(1, memory, 0, memory.length);
    },
  };
  expect(send(value)).toEqual({ end: -1 });
  expect([8, 9].map((limit) => encoder.encodeInto(0.5, memory, 0, limit))).toEqual([-1, 9]);
});

test('a frame that holds only a number still carries a pending reset', () => {
  const { encoder, send, forge } = stream();
  for (let n = 0; n < 2; n++) send({ n });
  expect(forge([FIRST_SHAPE, 7])).toEqual({ n: 7 });
  encoder.reset();
  expect(send(1)).toBe(1);
  expect(() => forge([FIRST_SHAPE, 7])).toThrow(MALFORMED);
});
