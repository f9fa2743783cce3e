import { describe, expect, it } from 'vitest';
import { plainError } from './plain-error.ts';

describe('plainError', () => {
  it('keeps the name, message, stack and code of an error and its causes', () => {
    const cause = Object.assign(new TypeError('inner', { cause: 'text' }), { code: 'E_INNER', f: () => 1 });
    const error = new RangeError('outer', { cause });
    const plain = plainError(error);
    expect([plain.name, plain.message, plain.stack]).toEqual(['RangeError', 'outer', error.stack]);
    expect(plain.cause).toMatchObject({ name: 'TypeError', message: 'inner', code: 'E_INNER', cause: 'text' });
    expect('f' in (plain.cause as object)).toBe(false);
    expect('unsent' in plain).toBe(false);
  });

  it('accepts any object with a message or a code', () => {
    const plain = plainError({ code: 'E_X', message: 'plain', f() {} });
    expect([plain.name, plain.message, { ...plain }]).toEqual(['Error', 'plain', { code: 'E_X' }]);
    expect(plainError({ name: 'Late', message: 'm', cause: 'text' })).toMatchObject({ name: 'Late', cause: 'text' });
    expect(plainError({ code: 7, toString: () => 'seven' })).toMatchObject({ code: 7, message: 'seven' });
    expect(plainError(['a', 'b']).message).toBe('a,b');
  });

  it('records why the original error could not be sent', () => {
    const plain = plainError(new Error('outer', { cause: () => 1 }), new Error('a function at error.cause'));
    expect(plain).toMatchObject({ message: 'outer', unsent: 'a function at error.cause' });
    expect(plain.cause).toBeUndefined();
  });

  it('accepts any value, including cyclic causes and values that throw when inspected', () => {
    const error = new Error('round');
    error.cause = error;
    let depth = 0;
    for (let at: unknown = plainError(error); at instanceof Error; at = at.cause) depth++;
    expect(depth).toBeGreaterThan(1);
    expect(depth).toBeLessThan(20);
    const mean = Object.defineProperty(new Error('mean'), 'cause', {
      get: () => {
        throw new Error('no');
      },
    });
    for (const thrown of [undefined, null, Symbol('s'), { toString: 1 }, mean])
      expect(plainError(thrown, thrown)).toBeInstanceOf(Error);
  });
});
