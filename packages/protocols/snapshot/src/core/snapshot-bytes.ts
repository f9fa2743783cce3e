/**
 * The binary format of a snapshot, for files and the network. All integers are little-endian. Input is untrusted:
 * reading yields either a value or an error that identifies the problem.
 *
 * | offset | bytes | contents |
 * |---|---|---|
 * | 0 | 8 | `TRPSNAP` and a zero byte |
 * | 8 | 2 | layout version |
 * | 10 | 2 | kind: 1 for an actor system, 2 for cores |
 * | 12 | 4 | CRC-32 of everything from offset 16 |
 * | 16 | 8 | length of the value in bytes |
 * | 24 | | the value, encoded by `@troupe/codec` |
 */

import { Decoder, Encoder, type ValueInspector } from '@troupe/codec';
import { TroupeError } from '@troupe/protocol';
import crc32 from 'crc-32';
import { malformedAt } from './form.ts';
import { type GlobalSnapshot, SNAPSHOT_VERSION } from './global-snapshot.ts';

/** Increase this whenever the layout changes. */
const LAYOUT_VERSION = 1;

/** The kind of a snapshot: of an actor system, or of the cores of a protocol. */
export type SnapshotForm = 'system' | 'cores';

const MAGIC = [...'TRPSNAP'].map((letter) => letter.charCodeAt(0)).concat(0);
const FORMS: readonly (SnapshotForm | undefined)[] = [undefined, 'system', 'cores'];
const HEADER = 24;
const CHECKED = 16;
const BYTES_MAX = 2 ** 31 - 1;

/**
 * Serializes a snapshot, with a header and a checksum. Use `openSnapshot` to read it back.
 *
 * @throws TROUPE_VALUE_REFUSED with the path to a part that cannot be encoded.
 */
export function sealSnapshot(snapshot: object, form: SnapshotForm, inspector: ValueInspector): Uint8Array {
  const value = new Encoder({ inspector, maxBytes: BYTES_MAX - HEADER, root: 'snapshot' }).encode(snapshot);
  const bytes = new Uint8Array(HEADER + value.length);
  const view = new DataView(bytes.buffer);
  bytes.set(MAGIC);
  view.setUint16(8, LAYOUT_VERSION, true);
  view.setUint16(10, FORMS.indexOf(form), true);
  view.setBigUint64(CHECKED, BigInt(value.length), true);
  bytes.set(value, HEADER);
  view.setInt32(12, crc32.buf(bytes.subarray(CHECKED)), true);
  return bytes;
}

/**
 * Deserializes bytes written by `sealSnapshot`. The structure of a `'cores'` snapshot is validated. The caller must
 * validate that of a `'system'` snapshot.
 *
 * @throws TROUPE_SNAPSHOT_BYTES if the bytes are truncated, corrupt, or of another version or kind.
 */
export function openSnapshot(bytes: Uint8Array, form: SnapshotForm): unknown {
  if (!(bytes instanceof Uint8Array)) throw wrong('magic', 'a Uint8Array', typeof bytes);
  if (MAGIC.some((byte, at) => at < bytes.length && bytes[at] !== byte))
    throw wrong('magic', 'the magic bytes TRPSNAP', 'something else');
  if (bytes.length < HEADER) throw wrong('truncated', `at least ${HEADER} bytes`, `${bytes.length}`);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const version = view.getUint16(8, true);
  if (version !== LAYOUT_VERSION) throw wrong('version', `version ${LAYOUT_VERSION}`, `version ${version}`);
  const length = view.getBigUint64(CHECKED, true);
  if (length > BigInt(bytes.length - HEADER))
    throw wrong('truncated', `${length} bytes after its header`, `${bytes.length - HEADER}`);
  if (length < BigInt(bytes.length - HEADER))
    throw wrong('length', `${length} bytes after its header`, `${bytes.length - HEADER}`);
  if (view.getInt32(12, true) !== crc32.buf(bytes.subarray(CHECKED)))
    throw wrong('checksum', 'a matching checksum', 'corrupt data');
  const got = FORMS[view.getUint16(10, true)];
  if (got !== form) throw wrong('form', `a snapshot of ${textOf(form)}`, `one of ${textOf(got)}`);
  const value = decoded(bytes);
  // The actor system validates its own snapshots.
  const of = (value as Partial<GlobalSnapshot> | null | undefined)?.version;
  if (form === 'cores' && of !== SNAPSHOT_VERSION)
    throw wrong('version', `a snapshot of cores of version ${SNAPSHOT_VERSION}`, `one of version ${of}`);
  const malformed = form === 'cores' ? malformedAt(value) : undefined;
  if (malformed !== undefined) throw wrong('value', 'a snapshot of cores', `one that is malformed at ${malformed}`);
  return value;
}

function decoded(bytes: Uint8Array): unknown {
  try {
    return new Decoder().decode(bytes, HEADER, bytes.length);
  } catch (error) {
    throw wrong('value', 'an encoded value', 'bytes that cannot be decoded', error);
  }
}

const textOf = (form: SnapshotForm | undefined): string =>
  form === 'system' ? 'a system of actors' : form === 'cores' ? 'cores' : 'an unknown kind';

type Wrong = 'magic' | 'truncated' | 'length' | 'version' | 'checksum' | 'form' | 'value';

function wrong(what: Wrong, expected: string, got: string, cause?: unknown): TroupeError {
  return new TroupeError(
    'TROUPE_SNAPSHOT_BYTES',
    `Cannot open the snapshot. Expected ${expected}, got ${got}. Use an intact copy, or take a new snapshot.`,
    {
      data: { what },
      ...(cause === undefined ? {} : { cause }),
    },
  );
}
