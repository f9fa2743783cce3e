/**
 * The file format of backups: a magic number, frames, and the SHA-256 of everything before it. A frame is a 32-bit length
 * and that many bytes. The first frame is a JSON header, the last is empty, and each other frame is a page of a named part.
 */
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { Disk } from '@troupe/actors';
import { serviceError } from '../errors.ts';
import type { BackupRun } from './backup-run.ts';

const MAGIC = Buffer.from('TRPBACK\0');
const VERSION = 1;
const LENGTH_BYTES = 4;
const CHECKSUM_BYTES = 32;
/** A longer frame shows a damaged length. */
const FRAME_BYTES_MAX = 2 ** 26;

/** Identifies the data in a backup. A restore needs a service that matches. */
export interface BackupSubject {
  /** For example `'lock'`. */
  readonly service: string;
  /** The definition and the settings that the data depends on. */
  readonly definition: string;
}

/** The result of `handle.backup`. */
export interface BackupSummary {
  /** The size of the file. */
  readonly bytes: number;
  /** The SHA-256 at the end of the file, in hexadecimal. */
  readonly checksum: string;
}

/** One page of a part of a backup. A part's pages keep their order. */
export type BackupPage = readonly [part: string, data: Uint8Array];

/**
 * A chunk, or the data of a page, that discards everything before it. A source yields it when it must start again,
 * because the member that it was reading has lost its copy. It never reaches a file.
 */
export const RESTART: Uint8Array = new Uint8Array();

export interface Header extends BackupSubject {
  readonly name: string;
  /** In milliseconds since 1970. */
  readonly createdAt?: number;
}

/** The position of a page's data in a verified file. */
export interface Extent {
  readonly offset: number;
  readonly length: number;
  readonly crc: number;
}

export interface Contents {
  readonly header: Header;
  readonly checksum: string;
  readonly parts: ReadonlyMap<string, readonly Extent[]>;
}

/** Yields the bytes of a backup file with these pages. */
export async function* encodeBackup(
  { lifetime: { host, name } }: BackupRun,
  subject: BackupSubject,
  pages: AsyncIterable<BackupPage>,
): AsyncGenerator<Uint8Array, BackupSummary> {
  let hash = createHash('sha256');
  let bytes = CHECKSUM_BYTES;
  const counted = (chunk: Uint8Array): Uint8Array => {
    hash.update(chunk);
    bytes += chunk.length;
    return chunk;
  };
  const header = { version: VERSION, ...subject, name, createdAt: host.wall() };
  const head = Buffer.concat([MAGIC, frameOf(Buffer.from(JSON.stringify(header)))]);
  yield counted(head);
  for await (const [part, data] of pages) {
    if (data === RESTART) {
      [hash, bytes] = [createHash('sha256'), CHECKSUM_BYTES];
      yield* [RESTART, counted(head)];
    } else yield counted(frameOf(frameOf(Buffer.from(part)), data));
  }
  yield counted(frameOf());
  const checksum = hash.digest();
  yield checksum;
  return { bytes, checksum: checksum.toString('hex') };
}

function frameOf(...chunks: readonly Uint8Array[]): Buffer {
  const frame = Buffer.concat([Buffer.alloc(LENGTH_BYTES), ...chunks]);
  frame.writeUInt32LE(frame.length - LENGTH_BYTES);
  return frame;
}

/**
 * Reads a whole file, a frame at a time, and verifies it.
 *
 * @throws (rejects) TROUPE_BACKUP_MISSING, TROUPE_BACKUP_MALFORMED
 */
export async function verifyBackup(disk: Disk, file: string): Promise<Contents> {
  const hash = createHash('sha256');
  let offset = 0;
  const next = async (length: number): Promise<Buffer> => {
    const bytes = await readRange(disk, file, offset, length);
    if (bytes.length < length) throw malformed(file, 'it is truncated');
    hash.update(bytes);
    offset += length;
    return bytes;
  };
  const nextFrame = async (): Promise<Buffer> => {
    const length = (await next(LENGTH_BYTES)).readUInt32LE();
    if (length > FRAME_BYTES_MAX) throw malformed(file, 'it is damaged');
    return await next(length);
  };
  if (!MAGIC.equals(await next(MAGIC.length))) throw malformed(file, 'it is not a backup of this kind of service');
  const header = headerOf(file, await nextFrame());
  const parts = new Map<string, Extent[]>();
  for (let frame = await nextFrame(); frame.length > 0; frame = await nextFrame()) {
    if (frame.length < LENGTH_BYTES) throw malformed(file, 'it is damaged');
    const start = LENGTH_BYTES + frame.readUInt32LE();
    const [part, data] = [frame.toString('utf8', LENGTH_BYTES, start), frame.subarray(start)];
    if (!parts.has(part)) parts.set(part, []);
    parts.get(part)?.push({ offset: offset - data.length, length: data.length, crc: crc32(data) });
  }
  const checksum = hash.digest();
  if (!checksum.equals(await readRange(disk, file, offset, CHECKSUM_BYTES + 1)))
    throw malformed(file, 'its checksum does not match its content');
  return { header, checksum: checksum.toString('hex'), parts };
}

/** Reads a page of a verified file. @throws (rejects) TROUPE_BACKUP_MISSING, TROUPE_BACKUP_MALFORMED */
export async function readPage(disk: Disk, file: string, { offset, length, crc }: Extent): Promise<Uint8Array> {
  const data = await readRange(disk, file, offset, length);
  if (data.length !== length || crc32(data) !== crc) throw malformed(file, 'it changed while it was being restored');
  return data;
}

function headerOf(file: string, frame: Buffer): Header {
  let header: Header & { readonly version: unknown };
  try {
    header = { ...JSON.parse(frame.toString()) };
  } catch {
    throw malformed(file, 'it is damaged');
  }
  if (header.version === VERSION) return header;
  throw malformed(file, `it has version ${header.version}, and this release reads version ${VERSION}`);
}

async function readRange(disk: Disk, file: string, offset: number, length: number): Promise<Buffer> {
  const missing = (why: string, cause?: unknown): Error =>
    serviceError('TROUPE_BACKUP_MISSING', `Cannot read the backup ${file}: ${why} Check the path.`, { file }, cause);
  const bytes = await disk.readFile(file, { offset, length }).catch((error: Error) => {
    throw missing(error.message, error);
  });
  if (bytes === undefined) throw missing('it does not exist.');
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

function malformed(file: string, why: string): Error {
  return serviceError('TROUPE_BACKUP_MALFORMED', `Cannot use the backup ${file}: ${why}. Use another backup.`, {
    file,
  });
}
