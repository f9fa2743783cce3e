import type { Effects } from './effects.ts';
import type { AnyShape } from './shape.ts';

/** The label of the choice in `drawNonce`. The explorer never replaces a disk, so it does not branch on this choice. */
export const NONCE = 'troupe/nonce';

/** Draws a number that distinguishes incarnations. A stored counter would repeat on an old copy of the disk. */
export const drawNonce = (out: Pick<Effects<AnyShape>, 'choose'>): number => out.choose(NONCE, 2 ** 30);
