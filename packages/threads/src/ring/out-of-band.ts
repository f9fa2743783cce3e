/**
 * The way around a ring for frames that are larger than its share, and for moved ArrayBuffers.
 *
 * The writer posts the bytes and leaves a placeholder in the ring, so that FIFO holds. It posts before it publishes; the
 * reader meets the placeholder after the publish, so the message is already in the port and is taken synchronously. One
 * that is not there is missing for good: it is refused and counted, never waited for. Ids grow, so a message older than
 * the one asked for belongs to a frame that was refused, and is dropped and counted.
 *
 * A reader that replaces a dead one asks in another order, the spill area first, and not for what was handled already. So it
 * says beforehand which parts it will ask for, and only those are kept when they are passed.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';

export interface OutOfBandItem {
  readonly bytes: Uint8Array;
  readonly transfers: readonly ArrayBuffer[];
}

export interface OutOfBandSender {
  /** Throws where a buffer can't be handed over; then nothing was posted. */
  post(id: number, bytes: Uint8Array, transfers: readonly ArrayBuffer[]): void;
}

export interface OutOfBandReceiver {
  /** What was posted under this id, once; undefined where it is not there. */
  take(id: number): OutOfBandItem | undefined;
  /**
   * After a death: these ids are asked for in any order, and before all others.
   *
   * @param repostedMax how many parts the writer can have posted again, wanted or not
   */
  expectSurvivors(ids: Iterable<number>, repostedMax: number): void;
}

/** How many foreign or stale messages one `take` looks past, besides those that were posted again. */
const SKIPS_MAX = 1024;

export class PortSender implements OutOfBandSender {
  readonly #port: MessagePort;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  post(id: number, bytes: Uint8Array, transfers: readonly ArrayBuffer[]): void {
    const buffer = bytes.buffer;
    const whole = bytes.byteOffset === 0 && bytes.byteLength === buffer.byteLength;
    // A slice of a pool can't be transferred: it would detach the pool. Shared memory is shared, not transferred.
    const list = whole && buffer instanceof ArrayBuffer ? [buffer, ...transfers] : [...transfers];
    this.#port.postMessage({ id, bytes, transfers }, list);
  }
}

export class PortReceiver implements OutOfBandReceiver {
  readonly #port: MessagePort;
  #ahead: { readonly id: number; readonly item: OutOfBandItem } | undefined;
  #dropped = 0;
  /** The parts that survivors have yet to ask for, with those of them that were passed. Let go when another is asked for. */
  #survivors: Map<number, OutOfBandItem | undefined> | undefined;
  /** Skips beyond `SKIPS_MAX`, for all takes together. */
  #spareSkips = 0;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  /** Messages that no frame asked for. */
  get dropped(): number {
    return this.#dropped;
  }

  take(id: number): OutOfBandItem | undefined {
    const kept = this.#survivors === undefined ? undefined : this.#takeKept(this.#survivors, id);
    if (kept !== undefined) return kept;
    for (let skips = 0; skips < SKIPS_MAX; ) {
      const next = this.#ahead ?? this.#receive();
      if (next === undefined) return undefined;
      this.#ahead = undefined;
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

  expectSurvivors(ids: Iterable<number>, repostedMax: number): void {
    this.#survivors = new Map(Array.from(ids, (id) => [id, undefined]));
    this.#spareSkips = repostedMax;
  }

  #takeKept(survivors: Map<number, OutOfBandItem | undefined>, id: number): OutOfBandItem | undefined {
    const kept = survivors.get(id);
    if (survivors.delete(id)) return kept;
    // The survivors are read. What is left was named by frames that have been changed since.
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

  #receive(): { readonly id: number; readonly item: OutOfBandItem } | 'foreign' | undefined {
    const received = receiveMessageOnPort(this.#port) as { message: unknown } | undefined;
    if (received === undefined) return undefined;
    const message = received.message;
    if (typeof message !== 'object' || message === null) return 'foreign';
    const { id, bytes, transfers } = message as { id?: unknown; bytes?: unknown; transfers?: unknown };
    // An id that is none would stand before all others for ever.
    if (!Number.isInteger(id) || !(bytes instanceof Uint8Array) || !Array.isArray(transfers)) return 'foreign';
    if (!transfers.every((transfer) => transfer instanceof ArrayBuffer)) return 'foreign';
    return { id: id as number, item: { bytes, transfers } };
  }
}

export function movedBytes(transfers: readonly ArrayBuffer[]): number {
  let bytes = 0;
  for (const { byteLength } of transfers) bytes += byteLength;
  return bytes;
}
