/**
 * Encodes, decodes and authenticates frames.
 *
 * A frame is the MessagePack array `[version, body, tags, attachment]`. The body is a binary that holds the array
 * `[kind, group, sender, ...fields]`. The tags are signatures or MACs of the body's digest. Votes also have a shorter
 * form, in `vote-frames.ts`.
 */
import type { NodeId } from '@troupe/protocol';
import type { Cryptography, Verifier } from './cryptography.ts';
import { pack, unpackArray } from './message-pack.ts';
import { isBytes, isSigned, listOf, type Message, type MessageKind, type MessageOf, SCHEMAS } from './messages.ts';
import { type GroupOptions, isName } from './options.ts';
import { decodeVote, VOTE_FRAME_VERSION } from './vote-frames.ts';

/** The version of the frame format. */
const FRAME_VERSION = 1;

/** A decoded frame. Decoding does not authenticate it. */
export interface Frame<M extends Message = Message> {
  readonly sender: string;
  readonly message: M;
  readonly body: Uint8Array;
  readonly tags: readonly string[];
  readonly attachment: Uint8Array | null;
}

const FIELDS = new Map<unknown, { name: string; check: (value: unknown) => boolean }[]>(
  Object.entries(SCHEMAS).map(([kind, schema]) => [
    kind,
    Object.entries(schema).map(([name, check]) => ({ name, check })),
  ]),
);
const HEADER_LENGTH = 3;
const isTags = listOf(isName);

/** Encodes the body of a frame, which is the part that tags authenticate. */
export function serialize(group: string, sender: string, message: Message): Uint8Array {
  const values: unknown[] = [message.kind, group, sender];
  for (const { name } of FIELDS.get(message.kind) ?? []) values.push((message as Record<string, unknown>)[name]);
  return pack(values);
}

/** Joins a body, its tags and an optional attachment into a frame. */
export function encodeFrame(
  body: Uint8Array,
  tags: readonly string[],
  attachment: Uint8Array | null = null,
): Uint8Array {
  return pack([FRAME_VERSION, body, tags, attachment]);
}

/** Builds an authenticated frame. It has a MAC for `recipient` if one is given, and a signature otherwise. */
export function seal(
  cryptography: Cryptography,
  group: string,
  sender: string,
  message: Message,
  recipient?: string,
): Uint8Array {
  const body = serialize(group, sender, message);
  const digest = cryptography.digest(body);
  return encodeFrame(body, [recipient === undefined ? cryptography.sign(digest) : cryptography.mac(recipient, digest)]);
}

/** Decodes a frame of this group and checks the types of its fields. Returns undefined for any other input. */
export function decode(bytes: unknown, group: string): Frame | undefined {
  if (!isBytes(bytes)) return undefined;
  if (bytes[0] === VOTE_FRAME_VERSION) return decodeVote(bytes, group);
  const outer = unpackArray(bytes);
  if (outer?.length !== 4) return undefined;
  const [version, body, tags, attachment] = outer;
  if (version !== FRAME_VERSION || !isBytes(body) || !isTags(tags)) return undefined;
  const values = unpackArray(body) ?? [];
  const [kind, groupName, sender] = values;
  const fields = FIELDS.get(kind);
  if (fields?.length !== values.length - HEADER_LENGTH || groupName !== group || !isName(sender)) return undefined;
  if (attachment !== null && !(kind === 'pre-prepare' && isBytes(attachment))) return undefined;
  if (tags.length !== 1 && kind !== 'request' && (attachment === null || tags.length === 0)) return undefined;
  const message: Record<string, unknown> = { kind };
  let at = HEADER_LENGTH;
  for (const { name, check } of fields) {
    const value = values[at++];
    if (!check(value)) return undefined;
    message[name] = value;
  }
  return { sender, message: message as Message, body, tags, attachment };
}

/** Checks the signature or MAC of any frame except a client's request. */
export function isAuthentic({ sender, message, body, tags }: Frame, cryptography: Cryptography): boolean {
  const digest = cryptography.digest(body);
  const tag = tags[0] as string;
  return isSigned(message.kind)
    ? cryptography.verify(sender, digest, tag)
    : equalTags(cryptography.mac(sender, digest), tag);
}

/**
 * Returns what the MACs of a PRE-PREPARE cover. It includes the signature, so that only the primary can make a backup
 * accept an invalid one.
 */
export function signedDigest(verifier: Verifier, digest: string, signature: string): string {
  return verifier.digest(pack([digest, signature]));
}

/** Decodes a frame that is nested in another. Returns undefined unless it has this kind and a replica's valid signature. */
export function openSigned<K extends MessageKind>(
  kind: K,
  bytes: unknown,
  { group, nodes }: GroupOptions,
  verifier: Verifier,
): { readonly sender: NodeId; readonly message: MessageOf<K> } | undefined {
  const frame = decode(bytes, group);
  if (frame?.message.kind !== kind || frame.attachment !== null) return undefined;
  const sender = frame.sender as NodeId;
  const isValid =
    nodes.includes(sender) && verifier.verify(sender, verifier.digest(frame.body), frame.tags[0] as string);
  return isValid ? { sender, message: frame.message as unknown as MessageOf<K> } : undefined;
}

/** Compares MACs without stopping at the first difference, so that timing does not reveal a valid prefix. */
export function equalTags(expected: string, got: string): boolean {
  let difference = expected.length ^ got.length;
  for (let i = 0; i < expected.length; i++) difference |= expected.charCodeAt(i) ^ got.charCodeAt(i);
  return difference === 0;
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  let at = 0;
  if (a.length >= WORDWISE_BYTES_MIN) {
    const [one, other] = [viewOf(a), viewOf(b)];
    for (const last = a.length - 4; at <= last; at += 4)
      if (one.getInt32(at, true) !== other.getInt32(at, true)) return false;
  }
  for (; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}

/** Below this size, creating two views costs more than comparing four bytes at a time saves. */
const WORDWISE_BYTES_MIN = 512;
const viewOf = ({ buffer, byteOffset, length }: Uint8Array): DataView => new DataView(buffer, byteOffset, length);
