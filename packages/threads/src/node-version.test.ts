import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { isSupported, mustBeSupported } from './node-version.ts';

it('rejects a Node.js version that is too old, and names the required one', () => {
  expect(() => mustBeSupported('20.20.2')).toThrow(
    expect.objectContaining({
      code: 'TROUPE_NODE_VERSION',
      message:
        'Troupe needs Node.js 24 or later, but this is 20.20.2. Install a newer version, or run the program with `npx node@24 FILE`.',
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

it('accepts the versions that the package manifest declares', () => {
  const manifest = readFileSync(new URL('../package.json', import.meta.url), 'utf8');
  const { engines } = JSON.parse(manifest) as { engines: { node: string } };
  const least = Number(engines.node.slice('>='.length));
  expect([isSupported(`${least}.0.0`), isSupported('100.0.0'), isSupported(`${least - 1}.11.0`)]).toEqual([
    true,
    true,
    false,
  ]);
  expect(() => mustBeSupported()).not.toThrow();
});
