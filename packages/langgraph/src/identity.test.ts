import { expect, it } from 'vitest';
import manifest from '../package.json' with { type: 'json' };
import { IDENTITY } from './index.ts';

it('matches the name in package.json', () => {
  expect(IDENTITY).toBe(manifest.name);
});
