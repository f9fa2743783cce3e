/** The core's cryptography from `node:crypto`: SHA-256, Ed25519 and HMAC-SHA-256. */
import { diffieHellman, hash, hkdfSync, sign, verify } from 'node:crypto';
import { boundDigest } from '../core/membership.ts';
import type { Cryptography, Verifier } from '../index.ts';
import { type KeySet, type NamedKeys, privateKey, publicKey } from './keys.ts';

const SHA256_BLOCK_BYTES = 64;
const SHA256_BYTES = 32;
/** The length of a SHA-256 digest in base64. */
const DIGEST_LENGTH = 44;

/** Returns a verifier that needs only the public keys of a key set. With `keys.current`, it is for those replicas. */
export function verifierOf(keys: KeySet): Verifier {
  const { current } = keys;
  if (current === undefined) return unboundVerifier(keys);
  const verifier = unboundVerifier({ ...keys, replicas: current.replicas });
  return {
    digest: verifier.digest,
    verify: (signer, digest, signature) =>
      verifier.verify(signer, boundDigest(verifier, current.epoch, digest), signature),
  };
}

/** Verifies the signatures of `keys.replicas` and `keys.clients`, without regard to an epoch. */
export function unboundVerifier(keys: KeySet): Verifier {
  const signers = new Map([...keys.replicas, ...keys.clients].map((each) => [each.name, publicKey(each, 'signing')]));
  return {
    digest: (data) => hash('sha256', data, 'base64'),
    verify(signer, digest, signature) {
      const key = signers.get(signer);
      if (key === undefined) return false;
      const bytes = Buffer.from(signature, 'base64');
      // Node's base64 decoder skips stray characters. Accept one spelling only, so that a frame cannot be altered.
      return bytes.toString('base64') === signature && verify(null, Buffer.from(digest), key, bytes);
    },
  };
}

/** Returns the cryptography of the replica or client whose private keys come first in `keys`. */
export function cryptographyOf(keys: KeySet, macEpoch = 0): Cryptography {
  const own = keys.privateKeys[0] as NamedKeys;
  const signingKey = privateKey(own, 'signing');
  const agreementKey = privateKey(own, 'agreement');
  const macs = new Map<string, (digest: string) => string>();
  for (const peer of [...keys.replicas, ...keys.clients]) {
    const secret = diffieHellman({ privateKey: agreementKey, publicKey: publicKey(peer, 'agreement') });
    const purpose = `troupe pbft mac 1 ${[own.name, peer.name].sort().join(' ')}${macEpoch > 0 ? ` epoch ${macEpoch}` : ''}`;
    macs.set(peer.name, hmacOfDigests(new Uint8Array(hkdfSync('sha256', secret, '', purpose, SHA256_BYTES))));
  }
  return {
    ...unboundVerifier(keys),
    macEpoch,
    sign: (digest) => sign(null, Buffer.from(digest), signingKey).toString('base64'),
    mac(peer, digest) {
      const mac = macs.get(peer);
      if (mac === undefined) throw new RangeError(`The key set has no key for '${peer}'.`);
      return mac(digest);
    },
  };
}

/**
 * Returns HMAC-SHA-256 (RFC 2104) for base64 digests. Two one-shot hashes over reused buffers are several times faster
 * than `createHmac`, which allocates a native object per message.
 */
export function hmacOfDigests(key: Uint8Array): (digest: string) => string {
  const inner = Buffer.alloc(SHA256_BLOCK_BYTES + DIGEST_LENGTH);
  const outer = Buffer.alloc(SHA256_BLOCK_BYTES + SHA256_BYTES);
  for (let at = 0; at < SHA256_BLOCK_BYTES; at++) {
    inner[at] = (key[at] ?? 0) ^ 0x36;
    outer[at] = (key[at] ?? 0) ^ 0x5c;
  }
  return (digest) => {
    if (digest.length !== DIGEST_LENGTH) throw new RangeError(`Cannot authenticate '${digest}': it is not a digest.`);
    inner.write(digest, SHA256_BLOCK_BYTES, 'latin1');
    outer.write(hash('sha256', inner, 'binary'), SHA256_BLOCK_BYTES, 'latin1');
    return hash('sha256', outer, 'base64');
  };
}
