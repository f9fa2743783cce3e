/** The core's cryptography: SHA-256 and Ed25519 from `node:crypto`, and HMAC-SHA-256. */
import { diffieHellman, hash, hkdfSync, sign, verify } from 'node:crypto';
import type { Cryptography, Verifier } from '../index.ts';
import { hmacOfDigests } from './hmac.ts';
import { type KeySet, type NamedKeys, privateKey, publicKey, publicKeysOf } from './keys.ts';

const SHA256_BYTES = 32;

/** Returns a verifier that needs only the public keys of a key set. */
export function verifierOf(keys: KeySet): Verifier {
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
export function cryptographyOf(keys: KeySet): Cryptography {
  const own = keys.privateKeys[0] as NamedKeys;
  const listed = publicKeysOf(keys, own.name) as NamedKeys;
  const signingKey = privateKey(own, listed, 'signing');
  const agreementKey = privateKey(own, listed, 'agreement');
  const macs = new Map<string, (digest: string) => string>();
  for (const peer of [...keys.replicas, ...keys.clients]) {
    const secret = diffieHellman({ privateKey: agreementKey, publicKey: publicKey(peer, 'agreement') });
    const purpose = `troupe pbft mac 1 ${[own.name, peer.name].sort().join(' ')}`;
    macs.set(peer.name, hmacOfDigests(new Uint8Array(hkdfSync('sha256', secret, '', purpose, SHA256_BYTES))));
  }
  return {
    ...verifierOf(keys),
    sign: (digest) => sign(null, Buffer.from(digest), signingKey).toString('base64'),
    mac(peer, digest) {
      const mac = macs.get(peer);
      if (mac === undefined) throw new RangeError(`The key set has no key for '${peer}'.`);
      return mac(digest);
    },
  };
}
