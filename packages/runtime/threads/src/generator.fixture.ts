export type Draw = (n: number) => number;

/** Returns a seeded generator of integers from 0 to `n - 1`. */
export function generator(seed: number): Draw {
  let state = (seed * 0x9e37_79b9) >>> 0 || 1;
  return (n) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % n;
  };
}
