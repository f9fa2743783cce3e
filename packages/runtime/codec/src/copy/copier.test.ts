import { getPriority } from 'node:os';
import * as util from 'node:util';
import { difference } from '@troupe/test/difference';
import { describe, expect, test, vi } from 'vitest';
import { Decoder } from '../decode/decoder.ts';
import { Encoder } from '../encode/encoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';
import { valueInspector } from '../values/inspector.ts';
import { move, share } from '../values/marks.ts';
import { Copier } from './copier.ts';

const throughBytes = (value: unknown): unknown => {
  const frame = new Encoder({ inspector }).encode(value);
  return new Decoder().decode(frame, 0, frame.length);
};

test('primitives are passed through unchanged', () => {
  const copier = new Copier({ inspector });
  for (const value of [1, -0, 'a', true, null, undefined, 5n]) expect(copier.copy(value)).toBe(value);
});

test('the keys of a buffer are not listed to compare it with a shape cached at its site', () => {
  const [encoder, copier] = [new Encoder({ inspector }), new Copier({ inspector })];
  const rows = Array.from({ length: 100 }, (_, id) => ({ id }));
  // V8 throws if code tries to list this many keys. For a smaller buffer, that would take seconds.
  const bytes = new Uint8Array(2 ** 27 + 1);
  expect(() => Object.keys(bytes)).toThrow(RangeError);
  for (const value of [rows, bytes]) {
    expect(encoder.encode(value).length).toBeGreaterThan(0);
    expect(copier.copy(value).length).toBe(value.length);
  }
});

test('buffers are checked for added properties without calling the slow util.inspect', () => {
  const inspect = vi.fn(util.inspect);
  const asked = { inspector: valueInspector({ ...util, inspect }) };
  const buffers = [Buffer.alloc(32), Buffer.alloc(1_000), new Uint8Array(32), new Float64Array(1_000)];
  expect(new Copier(asked).copy(buffers)).toEqual(buffers);
  expect(new Encoder(asked).encode(buffers).length).toBeGreaterThan(0);
  expect(inspect).not.toHaveBeenCalled();
});

test('a sparse array keeps its non-enumerable elements', () => {
  const array = Object.defineProperty([1, 2, 3], 0, { value: 1, enumerable: false });
  delete array[1];
  for (const copy of [new Copier({ inspector }).copy(array), throughBytes(array)])
    expect([copy, Object.keys(copy as object)]).toEqual([Object.assign([], { 0: 1, 2: 3 }), ['0', '2']]);
});

test('references are passed through unchanged at any depth', () => {
  class Ref {}
  const ref = new Ref();
  const references = { is: (value: object) => value instanceof Ref, encode: () => 1, decode: () => ref };
  const copier = new Copier({ inspector, references });
  expect(copier.copy(ref)).toBe(ref);
  expect(copier.copy({ ref, list: [ref] })).toEqual({ ref, list: [ref] });
  expect(copier.copy({ list: [ref] }).list[0]).toBe(ref);
});

test('a shared value is passed through without validation', () => {
  const copier = new Copier({ inspector });
  const value = { f: () => 1 };
  expect(copier.copy(share(value))).toBe(value);
  expect(copier.copy({ inner: share(value), list: [share(1)] })).toEqual({ inner: value, list: [1] });
  expect((copier.copy({ inner: share(value) }) as { inner: unknown }).inner).toBe(value);
});

test('a shared value also skips validation in copyToSend and in a copy of its result', () => {
  const copier = new Copier({ inspector });
  const value = { f: () => 1 };
  expect(copier.copy(copier.copyToSend(share(value)))).toBe(value);
  expect(copier.copy(copier.copyToSend([share(value)]))[0]).toBe(value);
});

describe('a moved buffer', () => {
  test('is detached from the sender, and all references to it point to its replacement', () => {
    const buffer = new Uint8Array([1, 2, 3]).buffer;
    const value = { view: new Uint8Array(buffer, 1), again: move(buffer) };
    const copied = new Copier({ inspector }).copy({ bytes: move(buffer), ...value }) as Record<string, unknown>;
    expect(buffer.detached).toBe(true);
    expect(copied['bytes']).toEqual(new Uint8Array([1, 2, 3]).buffer);
    expect(copied['again']).toBe(copied['bytes']);
    expect((copied['view'] as Uint8Array).buffer).toBe(copied['bytes']);
  });

  test('is detached immediately by copyToSend, and is still moved with its views when sent later', () => {
    const buffer = new Uint8Array([1, 2, 3]).buffer;
    const copier = new Copier({ inspector });
    const later = copier.copyToSend({ bytes: move(buffer), view: new Uint8Array(buffer, 1), again: move(buffer) });
    expect(buffer.detached).toBe(true);
    const encoder = new Encoder({ inspector });
    const frame = encoder.encode(later);
    expect(encoder.transfers).toHaveLength(1);
    const decoded = new Decoder().decode(frame, 0, frame.length, [encoder.transfers[0]!.slice()]) as typeof later;
    for (const { bytes, view, again } of [decoded, copier.copy(later)]) {
      expect(bytes).toBeInstanceOf(ArrayBuffer);
      expect(again).toBe(bytes);
      expect(view.buffer).toBe(bytes);
      expect([...view]).toEqual([2, 3]);
    }
  });

  test('stays with the sender if any part of the value is rejected', () => {
    const buffer = new ArrayBuffer(3);
    expect(() => new Copier({ inspector }).copy([move(buffer), () => 1])).toThrow();
    expect(buffer.detached).toBe(false);
  });

  test('stays with the sender if another buffer in the value cannot be moved', () => {
    const buffer = new ArrayBuffer(3);
    const pool = Buffer.from('in the pool').buffer as ArrayBuffer;
    expect(() => new Copier({ inspector }).copy([move(buffer), move(pool)])).toThrow(
      expect.objectContaining({
        code: 'TROUPE_VALUE_REFUSED',
        message: expect.stringContaining('got a moved ArrayBuffer that can not be detached') as string,
      }),
    );
    expect(buffer.detached).toBe(false);
  });
});

test('a getter is read once, and its result is copied', () => {
  let reads = 0;
  const make = () => ({
    get n() {
      return ++reads;
    },
    type: 'a',
  });
  const copier = new Copier({ inspector });
  for (let time = 1; time < 60; time++) expect(copier.copy(make())).toEqual({ type: 'a', n: time });
  expect(Object.getOwnPropertyDescriptor(copier.copy(make()), 'n')).toMatchObject({ value: 60, writable: true });
  const encoder = new Encoder({ inspector });
  for (let time = 1; time < 60; time++) encoder.encode(make());
  expect(reads).toBe(60 + 59);
});

test('a copy started during another copy is rejected', () => {
  const copier = new Copier({ inspector });
  const value = {
    get a() {
      return copier.copy({});
    },
  };
  expect(() => copier.copy(value)).toThrow(expect.objectContaining({ code: 'TROUPE_CODEC_REENTERED' }));
  expect(copier.copy({ a: 1 })).toEqual({ a: 1 });
});

describe.each<[string, (value: unknown) => unknown]>([
  ['within a thread', (value) => new Copier({ inspector }).copy(value)],
  ['across threads', throughBytes],
])('an error sent %s', (_where, send) => {
  class InsufficientFunds extends RangeError {
    readonly code = 'E_FUNDS';
  }

  test('of a builtin class keeps class, message, stack, code and cause', () => {
    const error = Object.assign(new TypeError('m', { cause: new AggregateError([new Error('inner')], 'all') }), {
      code: 'E',
    });
    const arrived = send(error) as TypeError & { code: string };
    expect(arrived).toBeInstanceOf(TypeError);
    expect(arrived.constructor).toBe(TypeError);
    expect(arrived.stack).toBe(error.stack);
    expect((arrived.cause as AggregateError).errors[0]).toBeInstanceOf(Error);
    expect(difference(arrived, error)).toBeUndefined();
  });

  test('of a user-defined class arrives with the same class name and built-in base', () => {
    const arrived = send(new InsufficientFunds('m')) as InsufficientFunds;
    expect(arrived).toBeInstanceOf(RangeError);
    expect(arrived).not.toBeInstanceOf(InsufficientFunds);
    expect(arrived.constructor.name).toBe('InsufficientFunds');
    expect(arrived.code).toBe('E_FUNDS');
    expect((send(arrived) as Error).constructor).toBe(arrived.constructor);
  });

  test('from Node.js with a code arrives as its built-in class', () => {
    let error: unknown;
    try {
      Buffer.alloc(-1);
    } catch (thrown) {
      error = thrown;
    }
    const arrived = send(error) as RangeError & { code: string };
    expect([arrived.constructor, arrived.code]).toEqual([RangeError, 'ERR_OUT_OF_RANGE']);
  });

  test('that is a Node.js SystemError keeps its info', () => {
    let error: unknown;
    try {
      getPriority(2 ** 31 - 1);
    } catch (thrown) {
      error = thrown;
    }
    expect(send(error)).toMatchObject({ name: 'SystemError', code: 'ERR_SYSTEM_ERROR', info: { code: 'ESRCH' } });
  });

  test('keeps the name that it inherits from its class', () => {
    class ByGetter extends Error {
      override get name(): string {
        return 'Given';
      }
    }
    expect(String(send(new ByGetter('m')))).toBe('Given: m');
    expect(Object.hasOwn(send(new ByGetter('m')) as Error, 'name')).toBe(false);
  });

  test('keeps the message, code and cause that it inherits from its class', () => {
    class ByGetter extends Error {
      readonly #code = 'E_GETTER';
      get code(): string {
        return this.#code;
      }
      override get message(): string {
        return 'computed';
      }
    }
    const arrived = send(new ByGetter()) as ByGetter;
    expect([arrived.message, arrived.code, Object.keys(arrived)]).toEqual(['computed', 'E_GETTER', []]);

    class ByPrototype extends Error {}
    Object.assign(ByPrototype.prototype, { message: 'usual', code: 7, cause: { why: 1 } });
    const usual = send(new ByPrototype()) as ByGetter;
    expect([usual.message, usual.code, usual.cause]).toEqual(['usual', 7, { why: 1 }]);
    expect((send(new ByPrototype('own')) as Error).message).toBe('own');
  });

  test('omits an inherited method named `cause`', () => {
    class Chained extends Error {}
    Object.assign(Chained.prototype, { cause: () => undefined });
    expect(send(new Chained('m'))).not.toHaveProperty('cause');
  });

  test('arrives without an inherited code whose getter throws', () => {
    class Broken extends Error {
      get code(): string {
        throw new Error('broken');
      }
    }
    expect(send(new Broken('m'))).toMatchObject({ message: 'm', unsent: expect.stringContaining('error.code') });
  });

  test('arrives even if Error.stackTraceLimit is read-only', () => {
    const before = Object.getOwnPropertyDescriptor(Error, 'stackTraceLimit') as PropertyDescriptor;
    Object.defineProperty(Error, 'stackTraceLimit', { writable: false });
    try {
      expect(String(send(new RangeError('m')))).toBe('RangeError: m');
    } finally {
      Object.defineProperty(Error, 'stackTraceLimit', before);
    }
  });

  test('that is an abort reason stays a DOMException', () => {
    const arrived = send(AbortSignal.abort().reason) as DOMException;
    expect(arrived).toBeInstanceOf(DOMException);
    expect([arrived.name, arrived.message, arrived.code]).toEqual(['AbortError', 'This operation was aborted', 20]);
  });

  test('that is a SuppressedError keeps both of its errors', () => {
    const error = new SuppressedError(new RangeError('of the disposal'), new TypeError('of the block'), 'm');
    const arrived = send(error) as SuppressedError;
    expect(arrived).toBeInstanceOf(SuppressedError);
    expect(arrived.constructor).toBe(SuppressedError);
    expect([arrived.error, arrived.suppressed]).toEqual([error.error, error.suppressed]);
    expect(arrived.suppressed).toBeInstanceOf(TypeError);
    expect(difference(arrived, error)).toBeUndefined();
  });

  test('without a message or a stack does not gain either', () => {
    const error = new Error();
    delete error.stack;
    expect(Reflect.ownKeys(send(error) as Error)).toEqual([]);
  });
});
