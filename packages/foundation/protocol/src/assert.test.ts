import { describe, expect, it } from 'vitest';
import { assert, assertDefined, assertOption, unreachable } from './assert.ts';
import { compareIds, nodeId, sortedIds, ticks } from './brand.ts';
import { isTroupeError } from './error.ts';

const withCode = (code: `TROUPE_${string}`) => expect.toSatisfy((error) => isTroupeError(error, code));

describe('assertions', () => {
  it('do not throw when the condition holds', () => {
    assert(true, 'truth');
    expect(assertDefined(0, 'a number')).toBe(0);
    assertOption(true, 'anything', 1);
  });

  it('include the expectation and the data in the message', () => {
    expect(() => assert(false, 'one leader a term', { term: 3n })).toThrow(
      'Expected one leader a term, got {"term":"3n"}',
    );
    expect(() => assert(false, 'x')).toThrow(withCode('TROUPE_INVARIANT'));
    expect(() => assertDefined(undefined, 'an entry')).toThrow('Expected an entry to be present');
    expect(() => unreachable('surprise' as never)).toThrow(withCode('TROUPE_INVARIANT'));
  });

  it('show values that JSON cannot represent', () => {
    expect(() => assert(false, 'x', { delay: undefined, n: Number.NaN })).toThrow(
      'got {"delay":"undefined","n":"NaN"}',
    );
    expect(() => assertOption(false, 'a time', undefined)).toThrow('got undefined.');
  });

  it('handle cyclic data', () => {
    const cycle: Record<string, unknown> = {};
    cycle['self'] = cycle;
    expect(() => assert(false, 'x', cycle)).toThrow('got [object Object]');
  });

  it('reject invalid options with TROUPE_CORE_OPTIONS', () => {
    expect(() => assertOption(false, 'retries from 1 up', 0)).toThrow('Expected retries from 1 up, got 0');
    expect(() => assertOption(false, 'a time', Number.NaN)).toThrow('Expected a time, got NaN');
    for (const bad of [-1, 0.5, Number.NaN, Number.POSITIVE_INFINITY]) {
      expect(() => ticks(bad)).toThrow(withCode('TROUPE_CORE_OPTIONS'));
    }
    expect(() => nodeId('')).toThrow(withCode('TROUPE_CORE_OPTIONS'));
  });
});

describe('ids', () => {
  it('are sorted by code unit and deduplicated', () => {
    expect(sortedIds(['n2', 'n10', 'N1', 'n2', 'é'])).toEqual(['N1', 'n10', 'n2', 'é']);
    expect([compareIds('a', 'b'), compareIds('b', 'a'), compareIds('a', 'a')]).toEqual([-1, 1, 0]);
  });
});
