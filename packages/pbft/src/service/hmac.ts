/**
 * HMAC-SHA-256 (RFC 2104, FIPS 180-4) of a base64 digest. One round of agreement computes about sixty of them.
 *
 * The states after the key's two padded blocks are computed once, so a MAC takes two compressions. `node:crypto` needs
 * four, and two native calls that cost more than those. The compression has no branch or index that depends on its input.
 */

/** The length of a SHA-256 digest in base64. With its padding, it fits in one block. */
const DIGEST_LENGTH = 44;
const BLOCK_BYTES = 64;
const HASH_BYTES = 32;

const PRIMES = Array.from({ length: 310 }, (_, at) => at + 2).filter((n, _, all) => all.every((m) => m >= n || n % m));
const fractionBits = (root: number): number => Math.floor((root % 1) * 2 ** 32);
const INITIAL = Int32Array.from(PRIMES.slice(0, 8), (prime) => fractionBits(Math.sqrt(prime)));
const ROUND_CONSTANTS = Int32Array.from(PRIMES, (prime) => fractionBits(Math.cbrt(prime)));

/** The message schedule. Its first 16 words are the block to compress, and the first 8 then receive the new state. */
const words = new Int32Array(64);
const codes: number[] = Array.from({ length: DIGEST_LENGTH }, () => '='.charCodeAt(0));

/** Returns the function that computes MACs, in base64, under a key of at most 64 bytes. */
export function hmacOfDigests(key: Uint8Array): (digest: string) => string {
  const inner = stateAfter(key, 0x36);
  const outer = stateAfter(key, 0x5c);
  return (digest) => {
    if (digest.length !== DIGEST_LENGTH) throw new RangeError(`Cannot authenticate '${digest}': it is not a digest.`);
    for (let at = 0; at < DIGEST_LENGTH; at += 4)
      words[at >> 2] =
        (digest.charCodeAt(at) << 24) |
        (digest.charCodeAt(at + 1) << 16) |
        (digest.charCodeAt(at + 2) << 8) |
        digest.charCodeAt(at + 3);
    finish(inner, DIGEST_LENGTH);
    finish(outer, HASH_BYTES);
    return stateInBase64();
  };
}

function stateAfter(key: Uint8Array, pad: number): Int32Array {
  for (let at = 0; at < BLOCK_BYTES; at++) words[at >> 2] = ((words[at >> 2] as number) << 8) | ((key[at] ?? 0) ^ pad);
  compress(INITIAL);
  return words.slice(0, 8);
}

/** Pads and compresses the second and last block of a message, of which `length` bytes are in `words`. */
function finish(state: Int32Array, length: number): void {
  words[length >> 2] = 1 << 31;
  for (let at = (length >> 2) + 1; at < 15; at++) words[at] = 0;
  words[15] = 8 * (BLOCK_BYTES + length);
  compress(state);
}

const rotate = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

function compress(state: Int32Array): void {
  const w = words;
  for (let at = 16; at < 64; at++) {
    const x = w[at - 15] as number;
    const y = w[at - 2] as number;
    const mixed = ((rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3)) + (rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10))) | 0;
    w[at] = mixed + (((w[at - 16] as number) + (w[at - 7] as number)) | 0);
  }
  let a = state[0] as number;
  let b = state[1] as number;
  let c = state[2] as number;
  let d = state[3] as number;
  let e = state[4] as number;
  let f = state[5] as number;
  let g = state[6] as number;
  let h = state[7] as number;
  for (let at = 0; at < 64; at++) {
    const input = (h + (ROUND_CONSTANTS[at] as number) + (w[at] as number)) | 0;
    const first = (input + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + (g ^ (e & (f ^ g)))) | 0;
    const second = ((rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) | (c & (a | b)))) | 0;
    h = g;
    g = f;
    f = e;
    e = (d + first) | 0;
    d = c;
    c = b;
    b = a;
    a = (first + second) | 0;
  }
  w[0] = a + (state[0] as number);
  w[1] = b + (state[1] as number);
  w[2] = c + (state[2] as number);
  w[3] = d + (state[3] as number);
  w[4] = e + (state[4] as number);
  w[5] = f + (state[5] as number);
  w[6] = g + (state[6] as number);
  w[7] = h + (state[7] as number);
}

const BASE64 = Buffer.from('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/');

function stateInBase64(): string {
  words[8] = 0;
  for (let at = 0; at < DIGEST_LENGTH - 1; at++) {
    const word = (6 * at) >> 5;
    const shift = (6 * at) & 31;
    // Two shifts, because a shift by 32 bits does nothing.
    const bits = ((words[word] as number) << shift) | (((words[word + 1] as number) >>> 1) >>> (31 - shift));
    codes[at] = BASE64[bits >>> 26] as number;
  }
  return String.fromCharCode.apply(null, codes);
}
