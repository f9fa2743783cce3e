/**
 * The binary form of an association's packets. Each is one message in the broker.
 *
 * The header has the wire version (1 byte), flags (1 byte), five counters (float64, little-endian), and the sending
 * node's id with its length (1 byte). The body is a segment, a handshake record, or empty.
 */

import { isCount } from '@troupe/actors';
import type { Packet } from '../../core/association.ts';
import { malformed, WIRE_VERSION, wrongVersion } from '../broker/records.ts';

const CONTROL = 1;
const LAST = 2;
const PROBE = 4;
const ECHO = 8;
/** The upper half of the flags holds the number of a probe or an echo. */
const NUMBER_SHIFT = 4;
const ID_AT = 43;
/** An upper bound for the size of the header. */
export const HEADER_BYTES_MAX = 64;

/** A decoded packet. Without a segment, `body` is the handshake record or empty. */
export interface Received {
  readonly from: string;
  readonly packet: Packet;
  readonly body: Uint8Array;
}

/** @param from The id of the sending node, as ASCII. */
export function encodePacket(from: Uint8Array, packet: Packet, handshake: Uint8Array | undefined): Buffer {
  const { segment, probe = 0, echo = 0 } = packet;
  const body = segment?.bytes ?? handshake;
  const bytes = Buffer.allocUnsafe(ID_AT + from.length + (body?.length ?? 0));
  bytes[0] = WIRE_VERSION;
  bytes[1] =
    (segment?.isControl ? CONTROL : 0) |
    (segment?.isLast ? LAST : 0) |
    (probe && PROBE) |
    (echo && ECHO) |
    ((probe || echo) << NUMBER_SHIFT);
  bytes.writeDoubleLE(packet.epoch, 2);
  bytes.writeDoubleLE(packet.peerEpoch, 10);
  bytes.writeDoubleLE(packet.ack, 18);
  bytes.writeDoubleLE(packet.credit, 26);
  bytes.writeDoubleLE(packet.sequence, 34);
  bytes[ID_AT - 1] = from.length;
  bytes.set(from, ID_AT);
  if (body !== undefined) bytes.set(body, ID_AT + from.length);
  return bytes;
}

/** @throws TROUPE_CLUSTER_VERSION, TROUPE_FRAME_MALFORMED */
export function decodePacket(cluster: string, data: Uint8Array): Received {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  const version = bytes[0] ?? WIRE_VERSION;
  if (version !== WIRE_VERSION) throw wrongVersion(cluster, version);
  const bodyAt = ID_AT + (bytes[ID_AT - 1] ?? 0);
  if (bodyAt > bytes.length) throw malformed('packet');
  const flags = bytes[1] as number;
  const body = data.subarray(bodyAt);
  const sequence = countAt(bytes, 34);
  if (sequence !== 0 && body.length === 0) throw malformed('packet');
  const packet: Packet = {
    epoch: countAt(bytes, 2),
    peerEpoch: countAt(bytes, 10),
    ack: countAt(bytes, 18),
    credit: countAt(bytes, 26),
    sequence,
    segment:
      sequence === 0 ? undefined : { isControl: (flags & CONTROL) !== 0, isLast: (flags & LAST) !== 0, bytes: body },
  };
  const from = bytes.toString('latin1', ID_AT, bodyAt);
  if ((flags & (PROBE | ECHO)) === 0) return { from, packet, body };
  return { from, packet: { ...packet, [flags & PROBE ? 'probe' : 'echo']: flags >> NUMBER_SHIFT }, body };
}

function countAt(bytes: Buffer, at: number): number {
  const count = bytes.readDoubleLE(at);
  if (!isCount(count)) throw malformed('packet');
  return count;
}
