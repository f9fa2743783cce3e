import { describe, expect, it } from 'vitest';
import { plainError } from './plain-error.ts';

describe('the bones of an error', () => {
  it('are name, message, stack and code, and those of its causes', () => {
    const cause = Object.assign(new TypeError('inner', { cause: 'text' }), { code: 'E_INNER', f: () => 1 });
    const error = new RangeError('outer', { cause });
    const bones = plainError(error);
    expect([bones.name, bones.message, bones.stack]).toEqual(['RangeError', 'outer', error.stack]);
    expect(bones.cause).toMatchObject({ name: 'TypeError', message: 'inner', code: 'E_INNER', cause: 'text' });
    expect('f' in (bones.cause as object)).toBe(false);
    expect('unsent' in bones).toBe(false);
  });

  it('are those of any object that has a message or a code', () => {
    const bones = plainError({ code: 'E_X', message: 'plain', f() {} });
    expect([bones.name, bones.message, { ...bones }]).toEqual(['Error', 'plain', { code: 'E_X' }]);
    expect(plainError({ name: 'Late', message: 'm', cause: 'text' })).toMatchObject({ name: 'Late', cause: 'text' });
    expect(plainError({ code: 7, toString: () => 'seven' })).toMatchObject({ code: 7, message: 'seven' });
    expect(plainError(['a', 'b']).message).toBe('a,b');
  });

  it('say why the error could not be sent whole', () => {
    const bones = plainError(new Error('outer', { cause: () => 1 }), new Error('a function at error.cause'));
    expect(bones).toMatchObject({ message: 'outer', unsent: 'a function at error.cause' });
    expect(bones.cause).toBeUndefined();
  });

  it('come of anything, also of causes without end, and of what throws when it is looked at', () => {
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
