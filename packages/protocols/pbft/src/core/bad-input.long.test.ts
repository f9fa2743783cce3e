import { expect, it } from 'vitest';
import { feedMutatedFrames } from './mutated-frames.fixture.ts';

const FRAMES_PER_MODE = process.env['TROUPE_LONG'] === 'short' ? 25_000 : 500_000;

it.each(['signed', 'mac'] as const)(
  'drops mutated frames without changing its state (%s)',
  { timeout: 300_000 },
  (mode) => {
    expect(feedMutatedFrames(mode, FRAMES_PER_MODE)).toMatchObject({
      isChangedByMutants: false,
      isChangedByOriginals: true,
      dropped: 2 * FRAMES_PER_MODE,
    });
  },
);
