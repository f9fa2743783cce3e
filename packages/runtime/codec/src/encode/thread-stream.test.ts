/** Compares a stream between threads with the portable encoding, which has none of its tables and forms. */

import { dubious, sendable } from '@troupe/test/arbitrary-value';
import { difference } from '@troupe/test/difference';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { KEYS_MAX } from '../bytes/wire.ts';
import { Decoder } from '../decode/decoder.ts';
import { decodeValue, encodeValue } from '../stored-value.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';
import type { ReferenceHook } from '../values/inspector.ts';
import { Encoder } from './encoder.ts';
import { BURST_USES } from './repeated-shapes.ts';

class Ref {
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }
}
const references: ReferenceHook = {
  is: (value) => value instanceof Ref,
  encode: (value) => ({ name: (value as Ref).name }),
  decode: (data) => {
    const { name } = data as Ref;
    if (name === 'unknown') throw new Error('There is no such ref.');
    return new Ref(name);
  },
};

const list = <T>(length: number, item: (index: number) => T): T[] => Array.from({ length }, (_, index) => item(index));

function threadStream() {
  const encoder = new Encoder({ inspector, references });
  encoder.stayInProcess();
  encoder.announceKeys();
  const decoder = new Decoder({ references });
  const decode = (frame: Uint8Array): unknown => decoder.decode(frame, 0, frame.length);
  return { encoder, decoder, decode, send: (value: unknown) => decode(encoder.encode(value)) };
}

/** A stream that has carried so many objects without a shape that it no longer looks for the shapes of most. */
function irregularStream(): ReturnType<typeof threadStream> {
  const stream = threadStream();
  stream.send({ rows: list(1_500, (n) => ({ [`key${n % 90}`]: n, [`other${n % 17}`]: n })) });
  return stream;
}

function sendPortably(value: unknown): unknown {
  const frame = new Encoder({ inspector, references }).encode(value);
  return new Decoder({ references }).decode(frame, 0, frame.length);
}

/** What arrives, or why the value is rejected. */
function outcome(send: (value: unknown) => unknown, value: unknown): object {
  try {
    return { value: send(value) };
  } catch (error) {
    return { code: (error as { code: string }).code, message: (error as Error).message };
  }
}

const keys = fc.oneof(
  { weight: 8, arbitrary: fc.nat(25).map((n) => `field${n}`) },
  fc.constantFrom('__proto__', 'toJSON', 'constructor', '', '0', '9000', '1e3', 'größe', '\ud800', 'k'.repeat(65)),
  fc.string({ unit: 'binary', maxLength: 140 }),
);
const texts = fc
  .tuple(
    fc.constantFrom('a', 'é', 'я', '🙂', '\udc00', '\0'),
    fc.constantFrom(0, 1, 11, 12, 23, 24, 100, 254, 255),
    fc.nat(9),
  )
  .map(([character, length, digit]) => `${digit}`.repeat(length) + character);
const numbers = fc
  .tuple(
    fc.constantFrom(255, 256, 300),
    fc.constantFrom<unknown>(7, 256, -1, -0, 0.5, Number.NaN, 2 ** 31, 'a', undefined),
  )
  .map(([length, last]) => [...list(length - 1, (n) => n % 200), last]);
const { irregular } = fc.letrec<{ irregular: unknown }>((tie) => ({
  irregular: fc.oneof(
    { maxDepth: 3, depthSize: 'large' },
    { weight: 6, arbitrary: texts },
    fc.jsonValue({ maxDepth: 1 }),
    fc.constantFrom(-0, Number.NaN, undefined, '', 2n ** 64n, -(2n ** 70n), 2n ** 512n - 1n, 2n ** 512n),
    fc.date(),
    texts.map((name) => new Ref(name)),
    numbers,
    { weight: 5, arbitrary: fc.array(fc.tuple(keys, tie('irregular')), { maxLength: 7 }).map(Object.fromEntries) },
    { weight: 2, arbitrary: fc.array(tie('irregular'), { maxLength: 5 }) },
    fc
      .tuple(fc.constantFrom(19, 20, 64, 65, 127, 128), texts)
      .map(([count, text]) => Object.fromEntries(list(count, (n) => [`field${n}`, text]))),
  ),
}));

test('values arrive or are rejected as in the portable encoding, whatever the stream has carried or undone', async () => {
  const event = fc.record({
    value: fc.oneof({ weight: 4, arbitrary: irregular }, sendable, dubious),
    times: fc.constantFrom(1, 1, 3, 3 * BURST_USES),
    before: fc.constantFrom('nothing', 'nothing', 'overflow', 'rewind', 'announceAnew', 'reset'),
    room: fc.nat(600),
  });
  const target = new Uint8Array(new SharedArrayBuffer(1_000));
  await fc.assert(
    fc.property(fc.array(event, { minLength: 6, maxLength: 12 }), fc.boolean(), (events, isIrregular) => {
      const { encoder, decoder, send } = isIrregular ? irregularStream() : threadStream();
      for (const { value: inner, times, before, room } of events) {
        const value = isIrregular ? { [`key${room}`]: inner } : inner;
        const expected = outcome(sendPortably, value);
        const sendInRoom = (): unknown => {
          const start = room % 7;
          const end = encoder.encodeInto(value, target, start, start + room);
          return end === -1 ? send(value) : decoder.decode(target, start, end);
        };
        if (before === 'announceAnew' || before === 'reset') encoder[before]();
        for (let time = 0; time < times; time++) {
          // A frame that restarts the stream cannot be undone.
          if (before === 'rewind' && time > 0 && 'value' in expected) {
            const { mark } = encoder;
            encoder.encode(value);
            encoder.encode([value]);
            encoder.rewind(mark);
          }
          expect(difference(outcome(before === 'overflow' ? sendInRoom : send, value), expected)).toBeUndefined();
        }
      }
    }),
    { numRuns: 60 },
  );
});

test('a getter arrives as a value that it returned, and toJSON is an ordinary property', () => {
  const { send } = threadStream();
  for (let time = 0; time < 4 * BURST_USES; time++) {
    const results = [1, Number.NaN, undefined, new Date(time)];
    let reads = time;
    const value = {
      get changing() {
        return results[++reads % results.length];
      },
    };
    Object.defineProperty(value, 'toJSON', { value: () => 'replaced' });
    expect(send(value)).toStrictEqual({ changing: results[reads % results.length] });
  }
});

test.each([threadStream, irregularStream])(
  'a getter that throws or deletes a later property is rejected (%#)',
  (open) => {
    const { send } = open();
    const throwing = {
      get broken() {
        throw new Error('broken');
      },
    };
    const deleting = () =>
      Object.defineProperties(
        {},
        {
          first: {
            enumerable: true,
            get(this: object) {
              return Reflect.deleteProperty(this, 'second');
            },
          },
          second: { enumerable: true, configurable: true, value: 2 },
        },
      );
    for (let time = 0; time < 4; time++) {
      expect(outcome(send, { throwing })).toEqual(outcome(sendPortably, { throwing }));
      expect(() => send({ inner: deleting() })).toThrow('changes while it is read');
      expect(() => send({ inner: { field: 1, [Symbol('key')]: 2 } })).toThrow('symbol key');
    }
  },
);

test('a property that was added to Object.prototype is not sent', () => {
  const { send } = irregularStream();
  const value = { rows: list(30, (n) => ({ [`key${n}`]: n })) };
  Reflect.set(Object.prototype, 'added', 1);
  try {
    expect(JSON.stringify(send(value))).toBe(JSON.stringify(value));
  } finally {
    Reflect.deleteProperty(Object.prototype, 'added');
  }
});

test('keys arrive while the table of keys fills up and starts again, and its ids wrap around', () => {
  const { send } = threadStream();
  for (let first = 0; first < 9 * KEYS_MAX; first += 250) {
    const value = Object.fromEntries(list(250, (n) => [`key${first + n}`, n]));
    const expected = JSON.stringify(value);
    for (let time = 0; time < 4; time++) expect(JSON.stringify(send(value))).toBe(expected);
  }
});

test('a frame that cannot be decoded does not affect later frames with the same keys', () => {
  const { send } = threadStream();
  for (let time = 0; time < BURST_USES / 2; time++) {
    const key = `key${time}`;
    send([{ [key]: 1 }, { [key]: 2 }]);
    expect(() => send([new Ref('unknown'), { [key]: 3 }])).toThrow('Cannot decode');
    expect(send({ [key]: 4 })).toEqual({ [key]: 4 });
  }
});

test('after a lost frame, later frames are rejected and not misread until everything is announced again', () => {
  const { encoder, send } = threadStream();
  for (let time = 0; time < 3; time++) send({ old: time });
  encoder.announceAnew();
  send([{ young: 1 }, { young: 2 }]);
  encoder.encode({ young: 3 });
  expect(() => send({ young: 4 })).toThrow('Cannot decode');
  encoder.announceAnew();
  for (let time = 0; time < 4; time++) expect(send({ young: time })).toEqual({ young: time });
});

test('rare shapes leave the table of shapes to frequent ones', () => {
  const { encoder, send } = threadStream();
  for (let time = 0; time < 3; time++) send(list(2_000, (n) => ({ [`key${n}`]: n })));
  const message = { first: 1, second: 2 };
  for (let time = 0; time < 40 * BURST_USES; time++) send(message);
  // The shape's id and two small integers.
  expect(encoder.encode(message)).toHaveLength(3);
});

test('a damaged frame decodes or is malformed, and an untrusted decoder rejects the forms between threads', async () => {
  const value = list(4, (n) => ({ [`key${n % 2}`]: 'текст '.repeat(35), text: 'text '.repeat(40), big: 2n ** 90n }));
  const encodeTwice = () => {
    const stream = threadStream();
    stream.send(value);
    return { ...stream, frame: stream.encoder.encode(value) };
  };
  await fc.assert(
    fc.property(fc.nat(), fc.nat(255), fc.boolean(), (position, byte, isCut) => {
      const { frame, decode } = encodeTwice();
      const at = position % (isCut ? frame.length : 80);
      const result = outcome(() => decode(isCut ? frame.slice(0, at) : frame.with(at, byte)), undefined);
      if (isCut || 'code' in result) expect(result).toMatchObject({ code: 'TROUPE_FRAME_MALFORMED' });
    }),
  );
  for (const frame of [encodeTwice().frame, threadStream().encoder.encode('text '.repeat(40))])
    expect(() => new Decoder({ untrusted: true }).decode(frame, 0, frame.length)).toThrow('Cannot decode');
});

test('long arrays of numbers arrive or are rejected as in the portable encoding, however V8 stores them', () => {
  const { send } = threadStream();
  // The stream compares hidden classes only after heavy use.
  send(list(100_000, (n) => n));
  const kinds = {
    packed: (step: number) => list(300, (n) => n * step),
    holey: (step: number) => new Array(300).fill(0).map((_, n) => n * step),
    generic: (step: number) => ['a', ...list(300, (n) => n * step)].slice(1),
  };
  const edits: ((array: unknown[]) => unknown)[] = [
    () => {},
    (array) => Reflect.deleteProperty(array, 7),
    (array) => (array.length = 400),
    (array) => Object.assign(array, { unit: 'cm' }),
    (array) => Object.assign(array, { [Symbol('unit')]: 'cm' }),
    ...[-0, Number.NaN, 2 ** 31, -(2 ** 31), undefined, '7'].map((last) => (array: unknown[]) => array.push(last)),
  ];
  for (const make of Object.values(kinds))
    for (const step of [1, -3, 0.25])
      for (const [padding, edit] of edits.entries()) {
        const value = ['x'.repeat(padding), make(step)] as const;
        edit(value[1]);
        expect(difference(outcome(send, value), outcome(sendPortably, value))).toBeUndefined();
      }
});

test('values also arrive as they were in a stored value, and in a portable stream of frequent shapes', () => {
  const encoder = new Encoder({ inspector, references });
  encoder.announceFrequentShapes();
  const decoder = new Decoder({ references, untrusted: true });
  const decode = (frame: Uint8Array): unknown => decoder.decode(frame, 0, frame.length);
  const store = (value: unknown, using = inspector): Uint8Array => encodeValue(value, { inspector: using });
  fc.assert(
    fc.property(fc.oneof(irregular, sendable), fc.constantFrom(1, 5, 3 * BURST_USES), (part, count) => {
      const value = list(count, (id) => ({ id, part: sendPortably(part) }));
      expect(difference(value, decode(encoder.encode(value)))).toBeUndefined();
      expect(difference(value, decode(Buffer.concat([...encoder.encodeInParts(value, 2_048)])))).toBeUndefined();
      if ('code' in outcome(store, value)) return;
      expect(difference(value, decodeValue(store(value)))).toBeUndefined();
      // Another inspector gets a new encoder.
      expect(Buffer.compare(store(value), store(value, { ...inspector }))).toBe(0);
    }),
  );
});
