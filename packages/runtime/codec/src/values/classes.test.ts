import { once } from 'node:events';
import { connect, createServer, type IncomingHttpHeaders } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { parse } from 'node:querystring';
import { DatabaseSync } from 'node:sqlite';
import { registerClass, TroupeError } from '@troupe/protocol';
import { describe, expect, test } from 'vitest';
import { Copier } from '../copy/copier.ts';
import { Decoder } from '../decode/decoder.ts';
import { Encoder } from '../encode/encoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';

class Money {
  readonly #cents: bigint;
  constructor(cents: bigint) {
    this.#cents = cents;
  }
  get cents(): bigint {
    return this.#cents;
  }
}
registerClass('test.Money', Money, { encode: (money) => money.cents, decode: (cents) => new Money(cents) });

class Box {
  content: unknown;
  constructor(content?: unknown) {
    this.content = content;
  }
}
registerClass('test.Box', Box, { encode: (box) => box.content, decode: (content) => new Box(content) });

class OutOfStock extends RangeError {
  readonly sku: string;
  constructor(sku: string) {
    super(`${sku.toUpperCase()} is out of stock`);
    this.sku = sku;
  }
}
registerClass('test.OutOfStock', OutOfStock);

const encode = (value: unknown): Uint8Array => new Encoder({ inspector }).encode(value);
const decode = <T>(frame: Uint8Array): T => new Decoder({ untrusted: true }).decode(frame, 0, frame.length) as T;
const copy = <T>(value: T): T => new Copier({ inspector }).copy(value);
const inParts = <T>(value: T): T => decode(Buffer.concat([...new Encoder({ inspector }).encodeInParts(value, 32)]));

/** Returns the frame as a thread would write it that registered the class under another name of the same length. */
const renamed = (value: unknown, from: string, to: string): Uint8Array =>
  Buffer.from(Buffer.from(encode(value)).toString('latin1').replaceAll(from, to), 'latin1');

describe.each([
  ['copied', copy],
  ['encoded', <T>(value: T): T => decode(encode(value))],
  ['encoded in parts', inParts],
])('when %s', (_name, send) => {
  test('an instance of a registered class keeps its class, its data and its identity', () => {
    const price = new Money(250n);
    const rows = [1, 2];
    const arrived = send({ price, box: new Box([price, rows]), rows });
    expect(arrived.price).toBeInstanceOf(Money);
    expect(arrived.price).not.toBe(price);
    expect(arrived.price.cents).toBe(250n);
    expect((arrived.box.content as unknown[])[0]).toBe(arrived.price);
    expect((arrived.box.content as unknown[])[1]).toBe(arrived.rows);
  });

  test('an unregistered subclass, unsendable data and a cycle through an instance are rejected', () => {
    class Euro extends Money {}
    const cyclic = new Box();
    cyclic.content = [cyclic];
    expect(() => send(new Euro(1n))).toThrow('an instance of class Euro');
    expect(() => send({ a: new Box({ f() {} }) })).toThrow('at value.a.<encoded>.f, got a function');
    expect(() => send(cyclic)).toThrow('an instance that contains itself');
    expect(() => send(Object.create(Money.prototype))).toThrow('whose encode function threw');
  });

  test('a registered error keeps its class without running its constructor', () => {
    const sent = new OutOfStock('tea');
    const arrived = send(sent);
    expect(Object.getPrototypeOf(arrived)).toBe(OutOfStock.prototype);
    expect(arrived).toMatchObject({ message: 'TEA is out of stock', sku: 'tea', stack: sent.stack });
    expect(send(new TroupeError('TROUPE_INVARIANT', 'no'))).toBeInstanceOf(TroupeError);
  });

  test('a subclass of a registered error keeps its name and that ancestor', () => {
    class Discontinued extends OutOfStock {}
    const arrived = send(send(new Discontinued('tea')));
    expect(arrived).toBeInstanceOf(OutOfStock);
    expect(arrived.constructor.name).toBe('Discontinued');
  });

  test('parsed queries, headers and database rows arrive with their contents', () => {
    // Fastify's query and route parameter parsers create objects in this way.
    const query = Object.assign(Object.create(Object.create(null)), { page: '2', tag: ['a', 'b'] });
    using database = new DatabaseSync(':memory:');
    const rows = database.prepare("select 1 as id, 'tea' as name").all();
    const cookies: [string, string][] = [
      ['set-cookie', 'a=1'],
      ['set-cookie', 'b=2'],
    ];
    const sent = {
      query,
      rows,
      parsed: parse('a=1'),
      headers: new Headers(cookies),
      search: new URLSearchParams('a=1&a=2'),
    };
    const arrived = send(sent);
    expect(arrived).toMatchObject({
      query: { page: '2', tag: ['a', 'b'] },
      rows: [{ id: 1, name: 'tea' }],
      parsed: { a: '1' },
    });
    expect(Object.getPrototypeOf(arrived.query)).toBeNull();
    expect(arrived.headers.getSetCookie()).toEqual(['a=1', 'b=2']);
    expect(arrived.search.getAll('a')).toEqual(['1', '2']);
  });

  test('HTTP/2 request headers arrive without their symbol key', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    client.request({ ':path': '/cart' }).on('error', () => {});
    const headers = (await once(server, 'stream'))[1] as IncomingHttpHeaders;
    client.destroy();
    server.close();
    expect(Object.getOwnPropertySymbols(headers)).toHaveLength(1);
    expect(Reflect.ownKeys(send(headers))).toEqual(Object.keys(headers));
    expect(send(headers)[':path']).toBe('/cart');
  });

  test('a rejection has a short message however deep the value is and however long its keys are', () => {
    let deep: unknown = 1;
    for (let level = 0; level < 600; level++) deep = { ['k'.repeat(1_000)]: deep };
    for (const value of [deep, { [Symbol('s'.repeat(10_000))]: 1 }])
      expect(() => send(value)).toThrow(expect.objectContaining({ message: expect.stringMatching(/^.{50,400}$/) }));
  });
});

describe('a thread that has not registered the class', () => {
  test('gets a placeholder that throws when read, can be sent on, and becomes an instance once registered', () => {
    const frame = renamed(new Money(5n), 'test.Money', 'test.Later');
    const placeholder = decode<Money>(frame);
    expect(() => placeholder.cents).toThrow(expect.objectContaining({ code: 'TROUPE_CLASS_UNKNOWN' }));
    expect(Buffer.from(encode(copy(placeholder)))).toEqual(frame);
    class Later extends Money {}
    registerClass('test.Later', Later, { encode: (later) => later.cents, decode: (cents) => new Later(cents) });
    expect(copy(placeholder)).toBeInstanceOf(Later);
    expect(copy(placeholder).cents).toBe(5n);
  });

  test('gets a stand-in error that keeps its registered name when sent on', () => {
    const relayed = decode<OutOfStock>(renamed(new OutOfStock('tea'), 'test.OutOfStock', 'test.LaterError'));
    expect(relayed).toBeInstanceOf(RangeError);
    expect(relayed).not.toBeInstanceOf(OutOfStock);
    class LaterError extends RangeError {}
    registerClass('test.LaterError', LaterError);
    expect(copy(relayed)).toBeInstanceOf(LaterError);
    expect(copy(relayed).sku).toBe('tea');
  });
});

test('a frame is malformed if the decode function throws', () => {
  registerClass('test.URL', URL, { encode: (url) => url.href, decode: (href) => new URL(href) });
  const frame = renamed(new URL('http://a/'), 'http://a/', 'not a url');
  const cause = expect.objectContaining({ code: 'ERR_INVALID_URL' });
  expect(() => decode(frame)).toThrow(expect.objectContaining({ code: 'TROUPE_FRAME_MALFORMED', cause }));
});

test.each([
  ['an empty name', ['', OutOfStock], 'the name must be'],
  ['a value that is not a class', ['x', () => {}], 'must be a class'],
  ['a class without a codec', ['x', Box], 'encode and decode'],
  ['a built-in class', ['x', Map, { encode: String, decode: String }], 'can already be sent'],
  ['the name of another class', ['test.Box', OutOfStock], 'class Box already has this name'],
])('registerClass rejects %s', (_name, args, text) => {
  const expected = { code: 'TROUPE_CLASS_INVALID', message: expect.stringContaining(text) };
  expect(() => Reflect.apply(registerClass, undefined, args)).toThrow(expect.objectContaining(expected));
});
