/** Fast, insecure cryptography for simulations and tests. */
import type { Cryptography } from '../cryptography.ts';

/**
 * Returns the stand-in keys of one replica or client. The result signs only as `self` and computes only the MACs that
 * `self` shares, so code that is given one principal's keys cannot impersonate another by accident.
 */
export function standInCryptography(self: string): Cryptography {
  return {
    digest(data) {
      let a = 0x811c9dc5;
      let b = data.length;
      for (let i = 0; i < data.length; i++) {
        a = Math.imul(a ^ (data[i] as number), 0x01000193);
        b = Math.imul(b + (data[i] as number) + 1, 0x5bd1e995);
        b ^= b >>> 15;
      }
      return letters(a, b);
    },
    sign: (digest) => `${self}!${digest}`,
    verify: (signer, digest, signature) => signature === `${signer}!${digest}`,
    mac: (peer, digest) => (self < peer ? `${self}&${peer}${digest}` : `${peer}&${self}${digest}`),
  };
}

function letters(a: number, b: number): string {
  const at = (word: number, i: number): number => 48 + ((word >>> (6 * i)) & 63);
  return String.fromCharCode(
    at(a, 0),
    at(a, 1),
    at(a, 2),
    at(a, 3),
    at(a, 4),
    at(b, 0),
    at(b, 1),
    at(b, 2),
    at(b, 3),
    at(b, 4),
  );
}
