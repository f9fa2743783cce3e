import { expect, it } from 'vitest';
import { isSupported, mustBeSupported } from './node-version.ts';

it('rejects a Node.js version that is too old, and names the required one', () => {
  expect(() => mustBeSupported('24.21.0')).toThrow(
    expect.objectContaining({
      code: 'TROUPE_NODE_VERSION',
      message:
        'Troupe needs Node.js 26 or later, but this is 24.21.0. Install a newer version, or run the program with `npx node@26 FILE`.',
    }),
  );
});

it('rejects Deno', () => {
  process.versions['deno'] = '2.8.0';
  try {
    expect(() => mustBeSupported()).toThrow('Troupe does not run on Deno (2.8.0)');
  } finally {
    delete process.versions['deno'];
  }
});

it('accepts Node.js 26 and later', () => {
  expect([isSupported('26.0.0'), isSupported('100.0.0'), isSupported('25.9.0')]).toEqual([true, true, false]);
  expect(() => mustBeSupported()).not.toThrow();
});
