/**
 * The side channel for frames that are too large for a ring, and for transferred ArrayBuffers.
 *
 * The writer posts the content to a port and writes a placeholder to the ring, which preserves FIFO order. It posts
 * before it publishes, so the reader can always take the content synchronously. Missing content will never arrive, so
 * its frame is rejected and counted. Ids increase, so a message older than the requested one belongs to a rejected
 * frame, and is dropped and counted.
 *
 * After a crash, the new reader requests parts in a different order: the spill area comes first, and handled frames are
 * skipped. It declares in advance which parts it needs, and only those are kept when they are passed over.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';

// Unlike `instanceof`, these work when Troupe is loaded in a `vm` context, as under Jest.
const { isAnyArrayBuffer, isArrayBuffer, isSharedArrayBuffer, isUint8Array } =
  process.getBuiltinModule('node:util').types;

export interface OutOfBandItem {
  readonly bytes: Uint8Array;
  readonly transfers: readonly ArrayBuffer[];
}

export interface OutOfBandSender {
  /** Throws without posting anything if a buffer cannot be transferred. */
  post(id: number, bytes: Uint8Array, transfers: readonly ArrayBuffer[]): void;
  /** Posts the writer's `SharedArea`, before the first frame that refers to it. */
  shareArea?(memory: SharedArrayBuffer): void;
}

export interface OutOfBandReceiver {
  /** Removes and returns the content with this id, or returns `undefined` if it is missing. */
  take(id: number): OutOfBandItem | undefined;
  /** Returns the writer's `SharedArea`, or `undefined` if it has not been posted. */
  area?(): Uint8Array | undefined;
  /**
   * Declares, after a crash, that these ids will be requested before all others and in any order.
   *
   * @param repostedMax The maximum number of parts that the writer may have posted again, whether needed or not.
   */
  expectSurvivors(ids: Iterable<number>, repostedMax: number): void;
}

/** How many malformed or stale messages one `take` skips, not counting reposted ones. */
const SKIPS_MAX = 1024;

export class PortSender implements OutOfBandSender {
  readonly #port: MessagePort;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  post(id: number, bytes: Uint8Array, transfers: readonly ArrayBuffer[]): void {
    const buffer = bytes.buffer;
    // Transferring a slice of Node.js's pool, which is less than half of it, would detach the whole pool.
    const isOwn = bytes.byteOffset === 0 && 2 * bytes.byteLength > buffer.byteLength;
    const list = (isOwn ? [buffer, ...transfers] : transfers).filter(isArrayBuffer);
    this.#port.postMessage({ id, bytes, transfers }, list);
  }

  shareArea(memory: SharedArrayBuffer): void {
    this.#port.postMessage(memory);
  }
}

export class PortReceiver implements OutOfBandReceiver {
  readonly #port: MessagePort;
  #ahead: { readonly id: number; readonly item: OutOfBandItem } | undefined;
  #dropped = 0;
  #area: Uint8Array | undefined;
  /**
   * The ids that survivors have yet to request, with their content if already received. Cleared by any other request.
   */
  #survivors: Map<number, OutOfBandItem | undefined> | undefined;
  /** Extra skips allowed beyond `SKIPS_MAX`, shared by all calls to `take`. */
  #spareSkips = 0;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  /** The number of messages that no frame requested. */
  get dropped(): number {
    return this.#dropped;
  }

  take(id: number): OutOfBandItem | undefined {
    const kept = this.#survivors === undefined ? undefined : this.#takeKept(this.#survivors, id);
    if (kept !== undefined) return kept;
    for (let skips = 0; skips < SKIPS_MAX;) {
      const next = this.#ahead ?? this.#receive();
      if (next === undefined) return undefined;
      this.#ahead = undefined;
      if (next === 'area') continue;
      if (next === 'foreign' || ((next.id - id) | 0) < 0) {
        if (next === 'foreign' || !this.#keep(next.id, next.item)) this.#dropped++;
        if (this.#spareSkips > 0) this.#spareSkips--;
        else skips++;
        continue;
      }
      if (next.id === id) return next.item;
      this.#ahead = next;
      return undefined;
    }
    return undefined;
  }

  /** A part that precedes the area on the port belongs to an earlier frame, which was rejected. */
  area(): Uint8Array | undefined {
    for (let skips = 0; this.#area === undefined && skips < SKIPS_MAX; skips++) {
      const next = this.#receive();
      if (next === undefined) break;
      if (next !== 'area') this.#dropped++;
    }
    return this.#area;
  }

  expectSurvivors(ids: Iterable<number>, repostedMax: number): void {
    this.#survivors = new Map(Array.from(ids, (id) => [id, undefined]));
    this.#spareSkips = repostedMax;
  }

  #takeKept(survivors: Map<number, OutOfBandItem | undefined>, id: number): OutOfBandItem | undefined {
    const kept = survivors.get(id);
    if (survivors.delete(id)) return kept;
    // All survivors have been read. Any remaining parts belong to frames that were corrupted.
    for (const left of survivors.values()) if (left !== undefined) this.#dropped++;
    this.#survivors = undefined;
    return undefined;
  }

  #keep(id: number, item: OutOfBandItem): boolean {
    const survivors = this.#survivors;
    if (survivors === undefined || !survivors.has(id) || survivors.get(id) !== undefined) return false;
    survivors.set(id, item);
    return true;
  }

  #receive(): { readonly id: number; readonly item: OutOfBandItem } | 'area' | 'foreign' | undefined {
    const received = receiveMessageOnPort(this.#port) as { message: unknown } | undefined;
    if (received === undefined) return undefined;
    const message = received.message;
    if (this.#area === undefined && isSharedArrayBuffer(message)) {
      this.#area = new Uint8Array(message);
      return 'area';
    }
    if (typeof message !== 'object' || message === null) return 'foreign';
    const { id, bytes, transfers } = message as { id?: unknown; bytes?: unknown; transfers?: unknown };
    // A non-integer id would never compare as stale, and would block all later messages.
    if (!Number.isInteger(id) || !isUint8Array(bytes) || !Array.isArray(transfers)) return 'foreign';
    if (!transfers.every(isAnyArrayBuffer)) return 'foreign';
    return { id: id as number, item: { bytes, transfers: transfers as ArrayBuffer[] } };
  }
}

/** Whether posting detaches any of the buffers. Shared memory stays usable, and can be posted again. */
export const detachesAny = (transfers: readonly ArrayBuffer[]): boolean => transfers.some(isArrayBuffer);

/** The bytes that the buffers add to a message. Shared memory adds none. */
export function movedBytes(transfers: readonly ArrayBuffer[]): number {
  let bytes = 0;
  for (const buffer of transfers) if (isArrayBuffer(buffer)) bytes += buffer.byteLength;
  return bytes;
}

/** Smaller content is left to the garbage collector. */
const FREED_BYTES_MIN = 256 * 1024;

/** Frees content that has been decoded. V8 runs a full collection whenever enough such memory has accumulated. */
export function freeDecoded({ buffer, byteLength }: Uint8Array): void {
  if (byteLength >= FREED_BYTES_MIN && isArrayBuffer(buffer)) buffer.transfer(0);
}
