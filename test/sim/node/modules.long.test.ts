import type { ProcessMain } from 'troupe/sim';
import { simTest } from 'troupe/vitest';
import { expect, it } from 'vitest';
import { attempt } from './scenario.fixture.ts';

// Seed 50 runs twice, and both runs must be equal.
simTest(
  'each run, incarnation and thread has its own modules',
  { from: 50, seeds: 1, stallMilliseconds: 120_000, timeout: 300_000 },
  new URL('./fixtures/simulation.ts', import.meta.url),
);

it.each([
  ['./server.ts', 'the URL of an existing file'],
  [new URL('./fixtures/missing.ts', import.meta.url), 'the URL of an existing file'],
  [new URL('./fixtures/server.ts', import.meta.url), 'Use troupe sim or simTest'],
])('explains why it cannot load a module (%#)', async (url, advice) => {
  const a: ProcessMain = ({ load }) => load(url);
  const { violation } = await attempt({ a }, () => {});
  expect(violation).toMatchObject({ property: 'TROUPE_SIM_DEFINITION', message: expect.stringContaining(advice) });
});
