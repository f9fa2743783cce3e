/**
 * The cryptography that a replica or a client needs. The host implements it, for example with `node:crypto`.
 *
 * Digests, signatures and MACs are printable ASCII strings (base64, for example) of at most 128 characters. Signatures and MACs
 * are computed over a message's digest, so a message is hashed once however many recipients it has.
 */

/** Verifies messages with public keys only. */
export interface Verifier {
  /** Returns a collision-resistant hash of `data`. */
  digest(data: Uint8Array): string;
  /** Checks a replica's or client's signature. Returns false, and never throws, for an unknown signer or a malformed signature. */
  verify(signer: string, digest: string, signature: string): boolean;
}

/** The keys of one replica or client. */
export interface Cryptography extends Verifier {
  /** Signs a digest with the owner's private key. */
  sign(digest: string): string;
  /** Returns the MAC of a digest under the key that the owner shares with `peer`. Both ends compute the same value. */
  mac(peer: string, digest: string): string;
  /** @internal The epoch from which the MAC keys are derived. Its MACs need no further binding. */
  readonly macEpoch?: number;
}
