import { checkCount, invalidArgument } from './arguments.ts';
import { hashKey } from './hash.ts';

/**
 * Maps a key to a bucket from 0 to `buckets - 1`, evenly and without a table. When a bucket is added, keys move only to
 * that bucket. Buckets can be added and removed only at the end.
 *
 * @param key a string, or an unsigned 64-bit integer. Integers give the same results as the code in the paper.
 * @paper Lamping and Veach, "A Fast, Minimal Memory, Consistent Hash Algorithm" (2014)
 * @example
 * const shard = jumpHash('user:42', 16);
 */
export function jumpHash(key: string | number | bigint, buckets: number): number {
  checkCount('buckets', buckets);
  let state = seedOf(key);
  let bucket = 0;
  for (let next = 0; next < buckets;) {
    bucket = next;
    state = BigInt.asUintN(64, state * 2862933555777941757n + 1n);
    next = Math.floor((bucket + 1) * (2 ** 31 / (Number(state >> 33n) + 1)));
  }
  return bucket;
}

function seedOf(key: string | number | bigint): bigint {
  if (typeof key === 'string') return BigInt(hashKey(key));
  const seed = typeof key === 'bigint' || Number.isSafeInteger(key) ? BigInt(key) : -1n;
  if (seed !== BigInt.asUintN(64, seed))
    throw invalidArgument('a key that is a string or an unsigned 64-bit integer', key);
  return seed;
}
