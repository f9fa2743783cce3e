/** The DieHard specification from TLA+ courses. TLC reports 16 distinct states. */
import { defineModel } from '../model.ts';

/** The state of the `dieHard` model. */
export interface Jugs {
  /** The gallons in the 3-gallon jug. */
  readonly small: number;
  /** The gallons in the 5-gallon jug. */
  readonly big: number;
}

const SMALL = 3;
const BIG = 5;

/**
 * An example model: measure 4 gallons with a 3-gallon jug and a 5-gallon jug. The counterexample to its invariant is
 * the solution.
 */
export const dieHard = defineModel<Jugs, string>({
  name: 'die-hard',
  init: () => [{ small: 0, big: 0 }],
  steps: ({ small, big }, step) => {
    step('FillSmallJug', { small: SMALL, big });
    step('FillBigJug', { small, big: BIG });
    step('EmptySmallJug', { small: 0, big });
    step('EmptyBigJug', { small, big: 0 });
    const intoBig = Math.min(small, BIG - big);
    step('SmallToBig', { small: small - intoBig, big: big + intoBig });
    const intoSmall = Math.min(big, SMALL - small);
    step('BigToSmall', { small: small + intoSmall, big: big - intoSmall });
  },
  always: { 'big is not 4': ({ big }) => big !== 4 },
  show: ({ small, big }) => `small ${small}, big ${big}`,
});
