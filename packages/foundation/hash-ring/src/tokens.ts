/** Places the virtual nodes of each member on the ring. A token is the position of one virtual node. */
import { invalidArgument } from './arguments.ts';
import { hashKey } from './hash.ts';
import { md5 } from './md5.ts';
import type { WeightedMember } from './members.ts';

/** The maximum number of virtual nodes in one ring. */
const TOKENS_MAX = 2 ** 21;

/** Tokens in ascending order. `owners[i]` is the index of the member that `positions[i]` belongs to. */
export interface Tokens {
  readonly positions: Uint32Array;
  readonly owners: Uint32Array;
}

/** A member's tokens depend only on its own id and weight, so a change never moves keys between two other members. */
export function defaultTokens(members: readonly WeightedMember[], points: number): Tokens {
  const counts = members.map(({ weight }) => Math.max(1, Math.round(points * weight)));
  // The index comes first. As a suffix, it would make all tokens collide for two ids with the same hash.
  return place(members, counts, (id, index) => hashKey(`${index}#${id}`));
}

/** Places tokens as libketama does: each MD5 digest of `id-N` yields four. */
export function ketamaTokens(members: readonly WeightedMember[], points: number): Tokens {
  const { fround } = Math;
  const total = fround(members.reduce((sum, { weight }) => sum + weight, 0));
  if (members.length > 0 && !(total > 0 && total < Number.POSITIVE_INFINITY))
    throw invalidArgument('a total weight that fits in a 32-bit float', total);
  // libketama computes the share in single precision, and the rounding decides between 39 and 40 digests.
  const counts = members.map(
    ({ weight }) => 4 * Math.floor(fround(fround(fround(weight) / total) * (points / 4) * members.length)),
  );
  let digest: readonly number[] = [];
  return place(members, counts, (id, index) => {
    if (index % 4 === 0) digest = md5(`${id}-${index / 4}`);
    return digest[index % 4] as number;
  });
}

/** Colliding tokens are all kept, in the order of their members' ids. */
function place(
  members: readonly WeightedMember[],
  counts: readonly number[],
  tokenOf: (id: string, index: number) => number,
): Tokens {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (total > TOKENS_MAX || members.length > TOKENS_MAX)
    throw invalidArgument(`at most ${TOKENS_MAX} virtual nodes (members × weight × points)`, total);
  // A position (32 bits) and a member index (21 bits) fit in one double, so a numeric sort orders by both.
  const packed = new Float64Array(total);
  let next = 0;
  members.forEach(({ id }, owner) => {
    for (let index = 0; index < (counts[owner] as number); index++)
      packed[next++] = tokenOf(id, index) * TOKENS_MAX + owner;
  });
  packed.sort();
  const tokens = { positions: new Uint32Array(total), owners: new Uint32Array(total) };
  packed.forEach((token, index) => {
    const position = Math.floor(token / TOKENS_MAX);
    tokens.positions[index] = position;
    tokens.owners[index] = token - position * TOKENS_MAX;
  });
  return tokens;
}
