/**
 * The frames of PREPARE and COMMIT, which are two thirds of all messages. They have a fixed layout:
 *
 *     version (2) | kind | view | sequence | group | sender | digest | MAC
 *
 * The version and the kind are one byte each, and numbers are seven bytes, big-endian. The next three fields are a
 * length byte and that many ASCII characters. The MAC fills the rest, and covers everything before it.
 */
import type { Frame } from './frames.ts';
import { allocate } from './message-pack.ts';
import type { MessageOf } from './messages.ts';
import { NAME_LENGTH_MAX } from './options.ts';

export type VoteMessage = MessageOf<'prepare'> | MessageOf<'commit'>;

/** The first byte. No other frame starts with it. */
export const VOTE_FRAME_VERSION = 2;
const NUMBER_BYTES = 7;
const GROUP_AT = 2 + 2 * NUMBER_BYTES;

/** Encodes the part of a vote that the MAC covers. */
export function voteBody(group: string, sender: string, { kind, view, sequence, digest }: VoteMessage): Uint8Array {
  const body = allocate(GROUP_AT + 3 + group.length + sender.length + digest.length);
  body[0] = VOTE_FRAME_VERSION;
  body[1] = kind === 'prepare' ? 0 : 1;
  writeNumber(body, 2, view);
  writeNumber(body, 2 + NUMBER_BYTES, sequence);
  writeField(body, writeField(body, writeField(body, GROUP_AT, group), sender), digest);
  return body;
}

export function voteFrame(body: Uint8Array, mac: string): Uint8Array {
  const frame = allocate(body.length + mac.length);
  frame.set(body);
  writeText(frame, body.length, mac);
  return frame;
}

/** Decodes a frame that starts with `VOTE_FRAME_VERSION`. Returns undefined unless it is a vote of this group. */
export function decodeVote(bytes: Uint8Array, group: string): Frame<VoteMessage> | undefined {
  const senderAt = GROUP_AT + 1 + group.length;
  const digestAt = senderAt + 1 + (bytes[senderAt] ?? 0);
  const macAt = digestAt + 1 + (bytes[digestAt] ?? 0);
  if (macAt >= bytes.length || bytes.length - macAt > NAME_LENGTH_MAX || macAt - digestAt - 1 > NAME_LENGTH_MAX)
    return undefined;
  const view = readNumber(bytes, 2);
  const sequence = readNumber(bytes, 2 + NUMBER_BYTES);
  if ((bytes[1] as number) > 1 || Math.max(view, sequence) > Number.MAX_SAFE_INTEGER) return undefined;
  if (bytes[GROUP_AT] !== group.length) return undefined;
  for (let i = 0; i < group.length; i++) if (bytes[GROUP_AT + 1 + i] !== group.charCodeAt(i)) return undefined;
  return {
    sender: readText(bytes, senderAt + 1, digestAt),
    message: {
      kind: bytes[1] === 0 ? 'prepare' : 'commit',
      view,
      sequence,
      digest: readText(bytes, digestAt + 1, macAt),
    },
    body: bytes.subarray(0, macAt),
    tags: [readText(bytes, macAt, bytes.length)],
    attachment: null,
  };
}

/** The bytes are still zero, so only the significant ones are written. */
function writeNumber(bytes: Uint8Array, start: number, value: number): void {
  for (let at = start + NUMBER_BYTES - 1, rest = value; rest > 0; at--, rest = Math.floor(rest / 256))
    bytes[at] = rest % 256;
}

function readNumber(bytes: Uint8Array, start: number): number {
  let value = 0;
  for (let at = start; at < start + NUMBER_BYTES; at++) value = value * 256 + (bytes[at] as number);
  return value;
}

function writeField(bytes: Uint8Array, at: number, text: string): number {
  bytes[at] = text.length;
  writeText(bytes, at + 1, text);
  return at + 1 + text.length;
}

function writeText(bytes: Uint8Array, at: number, text: string): void {
  for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i);
}

function readText(bytes: Uint8Array, start: number, end: number): string {
  const codes = new Array<number>(end - start);
  for (let i = 0; i < codes.length; i++) codes[i] = bytes[start + i] as number;
  return String.fromCharCode.apply(null, codes);
}
