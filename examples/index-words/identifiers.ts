/**
 * An identifier is up to 128 ASCII letters, digits, `_` and `$`, not starting with a digit. Longer runs are ignored.
 */

/** Bytes. */
export const IDENTIFIER_MAX = 128;

/** Matches identifiers in text decoded as latin1, where each byte is one character. */
export const IDENTIFIERS = /(?<![\w$])[A-Za-z_$][\w$]{0,127}(?![\w$])/g;

/** As in Git, a file is binary if it has a NUL byte near its start. */
export const BINARY_PREFIX = 8_192;

export function isBinary(file: Buffer): boolean {
  return file.subarray(0, BINARY_PREFIX).includes(0);
}

/** Returns the shard for a word: its FNV-1a hash modulo the number of shards. */
export function shardOf(word: string, shards: number): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < word.length; i++) hash = Math.imul(hash ^ word.charCodeAt(i), 0x01000193);
  return (hash >>> 0) % shards;
}
