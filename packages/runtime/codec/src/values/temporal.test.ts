import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';

it('Temporal values can be sent where the runtime has them', () => {
  const flags = 'Temporal' in globalThis ? [] : ['--harmony-temporal'];
  expect(
    String(execFileSync(process.execPath, [...flags, join(import.meta.dirname, '../testing/temporal.fixture.ts')])),
  ).toBe('8 equal');
});
