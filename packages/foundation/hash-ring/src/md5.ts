/** MD5 (RFC 1321), which ketama requires. It is implemented here because this package cannot import `node:crypto`. */

const SHIFTS = [7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21];
const SINES = Int32Array.from({ length: 64 }, (_, step) => Math.floor(Math.abs(Math.sin(step + 1)) * 2 ** 32));

/** Returns the digest of the text's UTF-8 bytes as four unsigned little-endian words. */
export function md5(text: string): [number, number, number, number] {
  const words = paddedWords(utf8(text));
  const digest: [number, number, number, number] = [0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476];
  for (let block = 0; block < words.length; block += 16) {
    let a = digest[0] | 0;
    let b = digest[1] | 0;
    let c = digest[2] | 0;
    let d = digest[3] | 0;
    for (let step = 0; step < 64; step++) {
      const round = step >> 4;
      let sum: number;
      if (round === 0) sum = ((b & c) | (~b & d)) + (words[block + step] as number);
      else if (round === 1) sum = ((d & b) | (~d & c)) + (words[block + ((5 * step + 1) & 15)] as number);
      else if (round === 2) sum = (b ^ c ^ d) + (words[block + ((3 * step + 5) & 15)] as number);
      else sum = (c ^ (b | ~d)) + (words[block + ((7 * step) & 15)] as number);
      sum = (sum + a + (SINES[step] as number)) | 0;
      const shift = SHIFTS[round * 4 + (step & 3)] as number;
      a = d;
      d = c;
      c = b;
      b = (b + ((sum << shift) | (sum >>> (32 - shift)))) | 0;
    }
    digest[0] = (digest[0] + a) >>> 0;
    digest[1] = (digest[1] + b) >>> 0;
    digest[2] = (digest[2] + c) >>> 0;
    digest[3] = (digest[3] + d) >>> 0;
  }
  return digest;
}

/** Appends a one bit, zeros and the length in bits, up to a multiple of 16 words. */
function paddedWords(bytes: readonly number[]): Int32Array {
  const words = new Int32Array((((bytes.length + 8) >>> 6) + 1) * 16);
  for (let i = 0; i <= bytes.length; i++)
    words[i >> 2] = (words[i >> 2] as number) | ((bytes[i] ?? 0x80) << ((i & 3) * 8));
  words[words.length - 2] = bytes.length << 3;
  words[words.length - 1] = bytes.length >>> 29;
  return words;
}

/** Encodes a lone surrogate as U+FFFD, as Node.js does. */
function utf8(text: string): number[] {
  const bytes: number[] = [];
  for (const character of text.toWellFormed()) {
    const code = character.codePointAt(0) as number;
    if (code < 0x80) {
      bytes.push(code);
      continue;
    }
    const trailing = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    bytes.push(((0xff80 >> trailing) & 0xff) | (code >> (6 * trailing)));
    for (let i = trailing - 1; i >= 0; i--) bytes.push(0x80 | ((code >> (6 * i)) & 0x3f));
  }
  return bytes;
}
