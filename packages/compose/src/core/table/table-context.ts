/** Time and randomness for the handlers of a table. */

/** The third argument of a table's handlers. Its values are the same at every member, and in every replay. */
export interface TableContext {
  /** The time of the call, in milliseconds since the Unix epoch. It comes from the caller's clock, so it can decrease. */
  readonly time: number;
  /** Returns a number from 0 up to 1, like `Math.random()`. The caller can predict it. */
  readonly random: () => number;
  /** Returns a random UUID, like `crypto.randomUUID()`. The caller can predict it. */
  readonly uuid: () => string;
  /** In a write on PBFT, the authenticated name of the client or party. Otherwise it is undefined. */
  readonly sender: string | undefined;
  /**
   * In a write on PBFT, the milliseconds for which the group has run. The replicas agree on it, so use it for deadlines
   * that a dishonest client must not evade by choosing its `time`. Otherwise it is undefined.
   */
  readonly agreedTime: number | undefined;
}

export function tableContext(time: number, seed: string): TableContext {
  let generator: (() => number) | undefined;
  const next = (): number => (generator ??= generatorOf(`${time} ${seed}`))();
  const digit = (kind: string): string => (kind === 'x' ? next() % 16 : 8 + (next() % 4)).toString(16);
  return {
    time,
    sender: undefined,
    agreedTime: undefined,
    random: () => ((next() >>> 11) * 2 ** 32 + next()) / 2 ** 53,
    uuid: () => 'xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx'.replace(/[xy]/g, digit),
  };
}

/** The generator sfc32. Stored calls depend on its output, which must therefore never change. */
function generatorOf(seed: string): () => number {
  let [a, b, c, count] = [0, 0, 0, 1];
  const next = (): number => {
    const result = (a + b + count++) | 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) | 0;
    c = (((c << 21) | (c >>> 11)) + result) | 0;
    return result >>> 0;
  };
  for (let at = 0; at < seed.length; at++) {
    b ^= Math.imul(seed.charCodeAt(at), 0x9e3779b1);
    next();
  }
  for (let round = 0; round < 12; round++) next();
  return next;
}
