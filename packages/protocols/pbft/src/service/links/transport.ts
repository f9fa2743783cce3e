/**
 * Sockets with mutual TLS 1.3. Each side presents a self-signed certificate of its Ed25519 key. No authority is trusted:
 * the handshake proves that the peer has the private key, and the roster decides whose key that is.
 */
import { createPublicKey, type KeyObject, sign, X509Certificate } from 'node:crypto';
import net from 'node:net';
import tls from 'node:tls';
import { currentProcess } from '@troupe/actors/host';
import { type NamedKeys, privateKey, publicKey } from '../keys.ts';

/** Where a replica listens. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

export interface Transport {
  /** Calls `onConnected` after the handshake. */
  connect(address: Address, onConnected: () => void): net.Socket;
  /** The result emits no data before the handshake is complete. */
  accept(socket: net.Socket): net.Socket;
  /** Whether the peer has proved that it owns these public keys. */
  isHeldBy(socket: net.Socket, owner: NamedKeys): boolean;
}

/** The simulator has no TLS, so a simulated peer is believed. PBFT's frames are still authenticated. */
const SIMULATED: Transport = {
  connect: (address, onConnected) => net.connect(address, onConnected),
  accept: (socket) => socket,
  isHeldBy: () => true,
};

/** Returns the transport of the party with these private keys. */
export function transportOf(own: NamedKeys): Transport {
  if (currentProcess() !== undefined) return SIMULATED;
  const key = privateKey(own, 'signing');
  const secureContext = tls.createSecureContext({
    key: key.export({ format: 'pem', type: 'pkcs8' }),
    cert: certificateOf(key),
    ca: [],
    minVersion: 'TLSv1.3',
  });
  // `isHeldBy` takes the place of the check against an authority.
  const options = { secureContext, rejectUnauthorized: false };
  return {
    connect(address, onConnected) {
      // An ingress routes by this name. RFC 6066 allows neither an IP address nor a trailing dot.
      const servername = net.isIP(address.host) === 0 ? address.host.replace(/\.$/, '') : '';
      return tls.connect({ ...address, ...options, servername }, onConnected).setNoDelay();
    },
    accept: (socket) => new tls.TLSSocket(socket.setNoDelay(), { ...options, isServer: true, requestCert: true }),
    isHeldBy(socket, owner) {
      const presented = (socket as tls.TLSSocket).getPeerX509Certificate()?.publicKey;
      return presented?.asymmetricKeyType === 'ed25519' && presented.equals(publicKey(owner, 'signing'));
    },
  };
}

/** Parses `HOST:PORT` or `[IPV6]:PORT`. Returns undefined for any other value. */
export function parseAddress(text: unknown): Address | undefined {
  const [, name, ipv6, digits] = /^(?:([\w.-]{1,253})|\[([\d.:a-f]+)\]):(\d{1,5})$/i.exec(`${text}`) ?? [];
  const [host, port] = [name ?? ipv6, Number(digits)];
  return typeof text === 'string' && host !== undefined && port > 0 && port < 2 ** 16 ? { host, port } : undefined;
}

const Tag = { Integer: 2, Bits: 3, Id: 6, Text: 12, ShortTime: 23, LongTime: 24, Sequence: 48, Set: 49 } as const;
const ED25519 = [43, 101, 112];
const COMMON_NAME = [85, 4, 3];

/** Node.js cannot create certificates. This is the smallest one of RFC 5280, and only its public key is ever read. */
function certificateOf(key: KeyObject): string {
  const algorithm = der(Tag.Sequence, der(Tag.Id, ED25519));
  const name = der(Tag.Sequence, der(Tag.Set, der(Tag.Sequence, der(Tag.Id, COMMON_NAME), der(Tag.Text, 'pbft'))));
  const validity = der(Tag.Sequence, der(Tag.ShortTime, '700101000000Z'), der(Tag.LongTime, '99991231235959Z'));
  const subjectKey = createPublicKey(key).export({ format: 'der', type: 'spki' });
  const signed = der(Tag.Sequence, der(Tag.Integer, [1]), algorithm, name, validity, name, subjectKey);
  const signature = der(Tag.Bits, [0], sign(null, signed, key));
  return new X509Certificate(der(Tag.Sequence, signed, algorithm, signature)).toString();
}

/** Encodes a value of fewer than 256 bytes. */
function der(tag: number, ...parts: (Uint8Array | number[] | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const length = content.length < 0x80 ? [content.length] : [0x81, content.length];
  return Buffer.concat([Buffer.of(tag, ...length), content]);
}
