import { generateKeyPairSync } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { cleanText, preview, shown } from './preview.ts';

describe('a preview', () => {
  it('copies plain data, maps, sets and dates as JSON', () => {
    const value = {
      map: new Map<unknown, unknown>([[1, new Set(['a'])]]),
      date: new Date(0),
      big: 5n,
      none: undefined,
    };
    expect(preview(value)).toEqual({
      map: { 1: ['a'] },
      date: '1970-01-01T00:00:00.000Z',
      big: '[5n]',
      none: '[undefined]',
    });
  });

  it('contains no key or credential', () => {
    const { privateKey } = generateKeyPairSync('ed25519');
    const pem = privateKey.export({ format: 'pem', type: 'pkcs8' });
    const login = { dbPassword: 'x', headers: new Map([['Authorization', 'x']]), url: 'nats://ann:x@broker:4222' };
    expect(preview([privateKey, `key: ${pem}`, Buffer.from('x'), new URL('redis://:x@cache'), login])).toEqual([
      '[PrivateKeyObject]',
      'key: [redacted]',
      '[1 bytes]',
      '[URL]',
      { dbPassword: '[redacted]', headers: { Authorization: '[redacted]' }, url: 'nats://[redacted]@broker:4222' },
    ]);
  });

  it.each([
    ['host=db password=x user=ann', 'host=db password=[redacted] user=ann'],
    ["Pwd='x y';Server=db", 'Pwd=[redacted];Server=db'],
    ['GET /a?access_token=x&page=2', 'GET /a?access_token=[redacted]&page=2'],
    [JSON.stringify({ apiKey: 'x"y', page: 2 }), '{"apiKey":[redacted],"page":2}'],
    ['Authorization: Bearer abc.def.ghi', 'Authorization: Bearer [redacted]'],
    ['Unexpected token: }', 'Unexpected token: }'],
  ])('shows the text %s as %s', (text, masked) => {
    expect([preview(text), cleanText(masked)]).toEqual([masked, masked]);
  });

  it('masks short names of credentials, and a JSON Web Key', () => {
    const key = generateKeyPairSync('ed25519').privateKey.export({ format: 'jwk' });
    const masked = { pass: '[redacted]', jwt: '[redacted]', key: '[redacted]', passengers: 2 };
    expect(preview({ pass: 'x', jwt: 'x', key, passengers: 2 })).toEqual(masked);
  });

  it('keeps the number of omitted entries when it is copied again', () => {
    const list = new Array(500).fill(0);
    const [first] = shown({ state: 'shown' }, [['state', [list, { ...list }]]]);
    expect(preview(first?.value)).toMatchObject([{ 100: '… 400 more' }, { '…': '400 more' }]);
  });

  it('does not list the keys of a large object every time, but reads its current values', () => {
    const large = Object.fromEntries(new Array(10_000).fill('old').entries());
    using keys = vi.spyOn(Object, 'keys');
    const listings = (): number => keys.mock.calls.filter(([value]) => value === large).length;
    preview(large);
    delete large[0];
    large[1] = 'new';
    expect(Object.entries(preview(large) as object)[0]).toEqual(['1', 'new']);
    expect(listings()).toBe(1);
    preview(large);
    expect(listings()).toBe(2);
  });

  it('runs no code of the value', () => {
    const fail = (): never => expect.unreachable();
    const value = Object.defineProperty({ toJSON: fail, proxy: new Proxy({}, { get: fail }) }, 'lazy', {
      get: fail,
      enumerable: true,
    });
    expect(preview(value)).toEqual({ toJSON: '[function]', proxy: '[proxy]', lazy: '[getter]' });
  });

  it('is small for a large or circular value', () => {
    const wide = (item: unknown): unknown[] => new Array(100_000).fill(item);
    for (const value of [wide(wide(wide(1))), wide(wide('x'.repeat(1e6))), new Map(wide(1).entries())])
      expect(JSON.stringify(preview(value)).length).toBeLessThan(60_000);
    const cycle: unknown[] = [];
    cycle.push(cycle);
    expect(preview(cycle)).toEqual(['[circular]']);
  });
});
