import { describe, expect, it } from 'vitest';
import { isTroupeError, TroupeError } from './error.ts';

const withFields = (fields: object): Error => Object.assign(new Error('from elsewhere'), fields);

describe('isTroupeError', () => {
  it('matches only the code of the error', () => {
    const error = new TroupeError('TROUPE_INVARIANT', 'Expected this, got that.', { data: { what: 'this' } });
    expect(isTroupeError(error)).toBe(true);
    expect(isTroupeError(error, 'TROUPE_INVARIANT')).toBe(true);
    expect(isTroupeError(error, 'TROUPE_REFUSED')).toBe(false);
  });

  it('recognizes an error from another thread, which has lost its class', () => {
    expect(isTroupeError(withFields({ code: 'TROUPE_REFUSED', data: {} }), 'TROUPE_REFUSED')).toBe(true);
  });

  it('returns false for other errors that have a code', () => {
    expect(isTroupeError(withFields({ code: 'ENOENT', data: {} }))).toBe(false);
    expect(isTroupeError(withFields({ code: 'TROUPE_REFUSED' }))).toBe(false);
    expect(isTroupeError({ code: 'TROUPE_REFUSED', data: {} })).toBe(false);
    expect(isTroupeError(undefined)).toBe(false);
  });
});
