/**
 * Encodes records into pieces, and sends each piece when it is full. A record that does not fit in a piece is split
 * into parts, which can be written incrementally and interleaved with other records.
 */

import { Encoder, type EncoderOptions, type ReferenceHook, type ValueInspector } from '@troupe/codec';
import { isTroupeError } from '@troupe/protocol';
import { EncodedInstances, isBuiltIn } from '@troupe/protocol/internal';
import type { ActorRecord } from './actor-record.ts';
import { type Outline, OutlineWriter } from './outline.ts';

/** The size of a piece. It fits in a ring buffer of the default size, so it need not go through a MessagePort. */
const PIECE_BYTES = 24 * 1024;
/** A piece is sent when it has no more than this many bytes free. */
const REST_BYTES = 1024;
/** The most records in a piece. */
const RECORDS_MAX = 2_048;

/** The size of a part. Two parts and their framing fill a piece. */
const PART_BYTES = PIECE_BYTES / 2 - REST_BYTES / 2;
/**
 * The bytes that the encoder of a split record writes at a time. It writes a value of up to an eighth of that in one
 * attempt, and a larger one member by member.
 */
const ENCODED_BYTES = 4 * PART_BYTES;
/** The size limit for values that cannot be split, such as a string or an ArrayBuffer. */
const LEAF_BYTES_MAX = 2 ** 32;

/** A part of the split record with the number `of`. A part without bytes ends the record. */
export interface RecordPart {
  readonly part: ArrayBuffer | undefined;
  readonly of: number;
  readonly outline?: Outline;
}

/** An incremental write. Each step writes one part. */
export type Steps = Generator<void, void, undefined>;

/** Encoded records, with the end offset of each. Pieces must be read in order. */
export interface Piece {
  readonly bytes: Uint8Array;
  readonly ends: Uint32Array;
}

/**
 * A piece in transit. It uses plain buffers, because the codec checks a typed array for extra properties, which is
 * slower than copying it.
 */
export interface SentPiece {
  readonly bytes: ArrayBuffer;
  readonly ends: ArrayBuffer;
}

interface PartEncoder {
  readonly encoder: Encoder;
  readonly outlines: OutlineWriter;
}

type SendPiece = (piece: Piece) => void;

/** A core's state must survive cloning, so it may keep a frame together with views of its parts, as PBFT does. */
const isOfCore = (record: object): boolean => 'core' in record && record.core !== undefined;

export class RecordWriter {
  /** The total number of bytes written. */
  written = 0;
  private readonly inspector: ValueInspector;
  private readonly references: ReferenceHook;
  private readonly encoder: Encoder;
  /** The number of records that were split into parts. */
  private parted = 0;
  /** Whether the last record exceeded a piece. The next one is then split without an attempt to fit it in one. */
  private wasLarge = false;
  /** A pool of encoders for split records. */
  private readonly spare: PartEncoder[] = [];
  private readonly onEncoded: () => void;
  private send: SendPiece = () => {};
  private readonly buffer = new Uint8Array(PIECE_BYTES);
  private at = 0;
  private readonly ends = new Uint32Array(RECORDS_MAX);
  private records = 0;

  /** @param onEncoded called after each call of a registered class's `encode`, which runs once for each instance */
  constructor(inspector: ValueInspector, references: ReferenceHook, onEncoded: () => void = () => {}) {
    this.onEncoded = onEncoded;
    this.inspector = inspector;
    this.references = references;
    this.encoder = newEncoder({ inspector, references, root: 'actor' });
  }

  /**
   * Starts a new stream. The encoder keeps its cached object shapes, because rebuilding them takes longer than writing.
   */
  begin(send: SendPiece): void {
    this.encoder.reset();
    this.send = send;
    this.written = 0;
    this.at = 0;
    this.records = 0;
    this.parted = 0;
    this.wasLarge = false;
  }

  /** @throws TROUPE_VALUE_REFUSED */
  write(record: object): void {
    for (const _ of this.writeInSteps(record) ?? []);
  }

  /**
   * Writes a record, incrementally if it is large.
   *
   * @param inParts whether to split the record even if it is small
   * @returns the remaining steps if the record is split. The record must not change until they are done.
   * @throws TROUPE_VALUE_REFUSED, which the steps may also throw
   */
  writeInSteps(record: object, inParts = false): Steps | undefined {
    const instances = new EncodedInstances(this.onEncoded);
    const isSplit = inParts || this.wasLarge;
    this.wasLarge = false;
    if (!isSplit && instances.during(() => this.put(record))) return undefined;
    return this.writeParts(record, this.parted++, instances);
  }

  private fits(record: object): boolean {
    this.encoder.memory.allowsOverlap = isOfCore(record);
    const end = this.encoder.encodeInto(record, this.buffer, this.at, this.buffer.length);
    if (end === -1) return false;
    this.written += end - this.at;
    this.at = end;
    this.ends[this.records++] = end;
    if (end >= PIECE_BYTES - REST_BYTES || this.records === RECORDS_MAX) this.flush();
    return true;
  }

  /**
   * Writes a record to this piece or the next.
   *
   * @returns false if it does not fit, which can happen only if it exceeds half a piece
   */
  private put(record: object): boolean {
    if (this.fits(record)) return true;
    if (this.at <= PIECE_BYTES / 2) return false;
    this.flush();
    return this.fits(record);
  }

  private *writeParts(record: object, of: number, instances: EncodedInstances): Steps {
    const { encoder, outlines } = this.spare.pop() ?? this.newPartEncoder();
    encoder.reset();
    encoder.memory.allowsOverlap = isOfCore(record);
    outlines.begin(record);
    const encoded = encoder.encodeInParts(record, ENCODED_BYTES);
    const step = (): IteratorResult<Uint8Array<ArrayBuffer>, void> => instances.during(() => encoded.next());
    let size = 0;
    for (let next = step(); !next.done; next = step()) {
      const { buffer } = next.value;
      size += buffer.byteLength;
      for (let at = 0; at < buffer.byteLength; at += PART_BYTES) {
        this.put({ part: buffer.slice(at, at + PART_BYTES), of });
        yield;
      }
    }
    this.wasLarge = size > PIECE_BYTES;
    const outline = outlines.finish(record as ActorRecord);
    this.spare.push({ encoder, outlines });
    if (outline === undefined || !instances.during(() => this.putOutline(of, outline)))
      this.put({ part: undefined, of });
  }

  /** Ends a split record. @returns false if the outline is too large, or nests its argument too deeply */
  private putOutline(of: number, outline: Outline): boolean {
    try {
      return this.put({ part: undefined, of, outline });
    } catch (error) {
      if (isTroupeError(error, 'TROUPE_VALUE_REFUSED')) return false;
      throw error;
    }
  }

  private newPartEncoder(): PartEncoder {
    const outlines = new OutlineWriter(this.references);
    const options = { inspector: this.inspector, references: outlines, root: 'actor', maxBytes: LEAF_BYTES_MAX };
    return { encoder: newEncoder(options), outlines };
  }

  flush(): void {
    if (this.at === 0) return;
    const piece = { bytes: this.buffer.slice(0, this.at), ends: this.ends.slice(0, this.records) };
    this.at = 0;
    this.records = 0;
    this.send(piece);
  }
}

/** The piece's arrays must span their whole buffers, as those from a `RecordWriter` do. */
export const sentPiece = ({ bytes, ends }: Piece): SentPiece => ({
  bytes: bytes.buffer as ArrayBuffer,
  ends: ends.buffer as ArrayBuffer,
});

/** Under Jest, the buffer of a `Uint32Array` is no instance of the global `ArrayBuffer`. */
export const isArrayBuffer = (value: unknown): value is ArrayBuffer =>
  typeof value === 'object' && value !== null && isBuiltIn(value, ArrayBuffer);

/** Validates a piece from another node. Returns undefined if it is malformed. */
export function receivedPiece({ bytes, ends }: { readonly bytes: unknown; readonly ends: unknown }): Piece | undefined {
  if (!isArrayBuffer(bytes) || !isArrayBuffer(ends) || ends.byteLength % 4 !== 0) return undefined;
  const piece = { bytes: new Uint8Array(bytes), ends: new Uint32Array(ends) };
  return isPiece(piece) ? piece : undefined;
}

/** Whether untrusted data is a valid piece: its offsets increase strictly and end at its length. */
export function isPiece({ bytes, ends }: { readonly bytes: unknown; readonly ends: unknown }): boolean {
  if (!(bytes instanceof Uint8Array && ends instanceof Uint32Array)) return false;
  let at = 0;
  for (const end of ends) {
    if (end <= at) return false;
    at = end;
  }
  return at === bytes.length;
}

function newEncoder(options: EncoderOptions): Encoder {
  const encoder = new Encoder(options);
  encoder.announceFrequentShapes();
  return encoder;
}
