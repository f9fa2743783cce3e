/**
 * The memory of a single-producer, single-consumer ring.
 *
 * `data` holds the frames, and its size is a power of two. `control` holds the shared counters, with each group on its
 * own cache line to avoid false sharing. Lines are spaced 128 bytes apart because processors fetch 64-byte lines in
 * pairs. A redelivering ring has two more areas: `shapes` logs the encoder's announcements, and `spill` takes held
 * frames that would pin the ring.
 *
 * Head and tail count bytes and wrap at 2^32, so their distance is `(tail - head) | 0` and an offset is `tail & (size -
 * 1)`.
 */
// Unlike `instanceof`, it works across realms. Test runners load code in a VM context whose ports deliver buffers of
// the outer realm.
import { isSharedArrayBuffer } from 'node:util/types';
import { TroupeError } from '@troupe/protocol';
import { FRAME_BYTES_MAX, SHORT_HEADER_BYTES } from './frame.ts';
import { integerOption } from './option.ts';

export interface RingMemory {
  readonly control: SharedArrayBuffer;
  readonly data: SharedArrayBuffer;
  /** `shapes` and `spill` are present only in a redelivering ring. */
  readonly shapes?: SharedArrayBuffer;
  readonly spill?: SharedArrayBuffer;
}

interface RingMemoryOptions {
  /**
   * Whether frames can be held until released, so that they survive a crash of the reader.
   *
   * @default false
   */
  readonly redelivers?: boolean;
  /**
   * The size of each half of the spill area, in bytes.
   *
   * @default the size of the ring
   */
  readonly spillBytes?: number;
}

export const RING_BYTES_MIN = 1024;
export const RING_BYTES_MAX = 1 << 30;
export const RING_BYTES_DEFAULT = 1 << 18;
/** The budget of one worker for its rings to the others. */
const WORKER_RINGS_BYTES = 1 << 22;
const SHAPES_BYTES = 1 << 17;

/** A frame may take at most 1/SHARES of the ring, so that one frame cannot fill it. */
const SHARES = 8;
const LINE_WORDS = 32;
const IDENTITY_VALUE = 0x7200_0001;

/** Word indexes into `control`. */
const IDENTITY = 0;
export const TAIL = 1 * LINE_WORDS;
export const HEAD = 2 * LINE_WORDS;
/** 1 while the writer is waiting for free capacity. */
export const WANTS_ROOM = 3 * LINE_WORDS;
/** The number of frames that the reader rejected. It has missed any shapes that they announced. */
export const REJECTED_FRAMES = 3 * LINE_WORDS + 1;
/** 1 while the writer keeps frames that it could not write yet. */
const HAS_BACKLOG = 3 * LINE_WORDS + 2;
/** The writer's counts of frames published and written, used to account for messages after a crash. */
export const PUBLISHED_FRAMES = 4 * LINE_WORDS;
export const SHAPES_LENGTH = 4 * LINE_WORDS + 1;
/** On its own cache line, because it changes with every frame. */
export const WRITTEN_FRAMES = 7 * LINE_WORDS;
/** The reader's counts of frames consumed and, in a redelivering ring, of frames before the head. */
export const CONSUMED_FRAMES = 5 * LINE_WORDS;
export const FREED_FRAMES = 5 * LINE_WORDS + 1;
/** Each end's count of the frames that it has excluded. See `frameExcluder`. */
const EXCLUDED = { written: WRITTEN_FRAMES + 1, read: CONSUMED_FRAMES + 2 } as const;
/** The active half of the spill area, 0 or 1. The next two words hold the bytes used in each half. */
export const SPILL_HALF = 6 * LINE_WORDS;
const CONTROL_WORDS = 8 * LINE_WORDS;

/** Allocates the memory for one ring, which can be posted to both ends. `bytes` must be a power of two. */
export function createRingMemory(bytes: number = RING_BYTES_DEFAULT, options: RingMemoryOptions = {}): RingMemory {
  if (!isRingSize(bytes)) {
    throw new TroupeError(
      'TROUPE_RING_OPTION_INVALID',
      `Expected the size of a ring to be a power of two between ${RING_BYTES_MIN} and ${RING_BYTES_MAX}, got ${bytes}.`,
    );
  }
  const spillBytes = integerOption('spillBytes', options.spillBytes ?? bytes, 64, RING_BYTES_MAX) & ~7;
  const control = new SharedArrayBuffer(CONTROL_WORDS * 4);
  new Int32Array(control)[IDENTITY] = IDENTITY_VALUE;
  const data = new SharedArrayBuffer(bytes);
  if (options.redelivers !== true) return { control, data };
  const shapes = new SharedArrayBuffer(SHAPES_BYTES);
  return { control, data, shapes, spill: new SharedArrayBuffer(2 * spillBytes) };
}

/** Frame counts derived from shared memory, which stay readable after either end dies. */
interface RingLedger {
  /** Frames that were written but never published. */
  readonly unpublished: number;
  /** Frames that were written but not read, including unpublished ones. */
  readonly unread: number;
  /** The unread frames without those that were excluded. */
  readonly messages: number;
}

/** Reads the frame counts. They are exact only once at least one end has stopped using the ring. */
export function readLedger(memory: RingMemory): RingLedger {
  assertRingMemory(memory);
  const control = new Int32Array(memory.control);
  const written = control[WRITTEN_FRAMES]!;
  // Either end could have corrupted these words, so clamp the result to what the ring can hold.
  const most = memory.data.byteLength / SHORT_HEADER_BYTES;
  const between = (later: number, earlier: number): number => Math.min(Math.max(0, (later - earlier) | 0), most);
  const unread = between(written, control[CONSUMED_FRAMES]!);
  return {
    unpublished: between(written, control[PUBLISHED_FRAMES]!),
    unread,
    messages: between(unread, between(control[EXCLUDED.written]!, control[EXCLUDED.read]!)),
  };
}

/** Shows the reader whether frames are on their way to it, without a message to the writer, whose thread may be busy. */
export class InFlight {
  readonly #control: Int32Array;

  constructor(memory: RingMemory) {
    this.#control = new Int32Array(memory.control);
  }

  /** The writer sets it before it keeps a frame back, and clears it after it has written the last such frame. */
  setBacklog(hasBacklog: boolean): void {
    Atomics.store(this.#control, HAS_BACKLOG, Number(hasBacklog));
  }

  get isEmpty(): boolean {
    const control = this.#control;
    // Read the flag first. Otherwise the writer could move its backlog to the ring between the two reads.
    if (Atomics.load(control, HAS_BACKLOG) !== 0) return false;
    return Atomics.load(control, WRITTEN_FRAMES) === control[CONSUMED_FRAMES];
  }
}

/**
 * Returns a function that one end calls for each frame that is no message, and so is not counted if it is lost. A
 * reader passes the frame's position, because a restarted one meets some frames again.
 */
export function frameExcluder(memory: RingMemory, end: keyof typeof EXCLUDED): (position?: number) => void {
  const words = new Int32Array(memory.control, EXCLUDED[end] * Int32Array.BYTES_PER_ELEMENT, 2);
  const size = memory.data.byteLength;
  return (position) => {
    if (position !== undefined) {
      if (words[0] !== 0 && (words[1]! - position) >>> 0 < size) return;
      words[1] = position;
    }
    words[0]!++;
  };
}

/**
 * Writes off a dead writer's unpublished frames as lost, so that a later reader does not count them again. Call it
 * after reading all published frames.
 *
 * @returns The number of frames lost.
 */
export function writeOff(memory: RingMemory): number {
  const { messages } = readLedger(memory);
  const control = new Int32Array(memory.control);
  control[WRITTEN_FRAMES] = control[CONSUMED_FRAMES]!;
  control[EXCLUDED.written] = control[EXCLUDED.read]!;
  return messages;
}

/** Returns the maximum size of one frame within a ring. */
export function shareBytes(size: number): number {
  // `| 0` makes V8 treat the result as an integer. Otherwise the writer computes its free space in floating point.
  return Math.min(size / SHARES, FRAME_BYTES_MAX) | 0;
}

/** Returns the size of the `SharedArea` for a ring's larger frames. */
export function sharedAreaBytes(size: number): number {
  return 16 * Math.min(size, RING_BYTES_DEFAULT);
}

/** Returns the free bytes at which a waiting writer is woken. This is enough that its next write cannot fail. */
export function roomBytes(size: number): number {
  return (2 * size) / SHARES;
}

/** Validates ring memory that arrived through a message port. */
export function assertRingMemory(memory: RingMemory): void {
  const { control, data, shapes, spill } = memory;
  const sound =
    isSharedArrayBuffer(control) &&
    isSharedArrayBuffer(data) &&
    control.byteLength === CONTROL_WORDS * 4 &&
    isRingSize(data.byteLength) &&
    new Int32Array(control)[IDENTITY] === IDENTITY_VALUE &&
    (shapes === undefined || (isSharedArrayBuffer(shapes) && shapes.byteLength === SHAPES_BYTES)) &&
    (spill === undefined || (isSharedArrayBuffer(spill) && spill.byteLength % 16 === 0));
  if (!sound) {
    throw new TroupeError(
      'TROUPE_RING_MEMORY_INVALID',
      'Invalid ring memory. Create it with createRingMemory and pass it on unchanged.',
    );
  }
}

/** Returns the size of the rings between workers. Each has two to every other, so a fixed size would take quadratic memory. */
export function budgetedRingBytes(workers: number): number {
  return Math.min(RING_BYTES_DEFAULT, 2 ** Math.floor(Math.log2(WORKER_RINGS_BYTES / (2 * workers))));
}

export function isRingSize(bytes: number): boolean {
  return (
    Number.isSafeInteger(bytes) && bytes >= RING_BYTES_MIN && bytes <= RING_BYTES_MAX && (bytes & (bytes - 1)) === 0
  );
}
