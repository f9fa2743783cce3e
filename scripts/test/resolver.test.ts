import * as fc from 'fast-check';
import { expect, test } from 'vitest';

test('property tests use the seed that the run has printed', () => {
  expect(fc.readConfigureGlobal().seed).toBe(Number(process.env['TROUPE_PROPERTY_SEED']));
});
