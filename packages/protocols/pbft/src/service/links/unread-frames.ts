/**
 * The frames of one connection that the peer may not have read yet. TCP will deliver them, so a repeat would only delay
 * other data. A finished write proves little, because operating systems and proxies buffer megabytes. The answer to a
 * later request does, and serves as a receipt.
 */
import { crc32 } from 'node:zlib';
import type { Cancel } from '@troupe/service-kit';
import { encodeReport } from './bodies.ts';
import { Kind } from './framing.ts';
import type { Link, LinkHost } from './link.ts';

/** The ids of receipts count up from here. Other requests have lower ids. */
export const RECEIPT_ID_MIN: number = 2 ** 31;
/** A replica answers a request for an unknown report immediately. */
const RECEIPT_REQUEST = encodeReport({ kind: 'receipt' });
/** The frames of this period share a receipt. @units milliseconds */
const RECEIPT_DELAY = 200;
/** Further frames are sent without being remembered. */
const FRAMES_MAX = 65_536;

export class UnreadFrames {
  readonly #host: LinkHost;
  readonly #link: Link;
  /** The id of the receipt that covers each checksum, oldest first. A collision loses a frame, which PBFT retransmits. */
  readonly #checksums = new Map<number, number>();
  #nextId = RECEIPT_ID_MIN;
  #cancelTimer: Cancel | undefined;

  constructor(host: LinkHost, link: Link) {
    this.#host = host;
    this.#link = link;
  }

  /** Queues a frame, unless an equal one is unread. @returns false if the frame was dropped */
  send(kind: number, id: number, body: Uint8Array): boolean {
    const checksums = this.#checksums;
    const checksum = crc32(body) | 0;
    // A repeat also asks for a receipt, because a full queue may have dropped the previous one.
    this.#cancelTimer ??= this.#host.after(RECEIPT_DELAY, () => {
      this.#cancelTimer = undefined;
      this.#link.send(Kind.Report, this.#nextId++, RECEIPT_REQUEST);
    });
    if (checksums.has(checksum) || !this.#link.send(kind, id, body)) return false;
    if (checksums.size < FRAMES_MAX) checksums.set(checksum, this.#nextId);
    return true;
  }

  onReceipt(id: number): void {
    for (const [checksum, coveredBy] of this.#checksums) {
      if (coveredBy > id) return;
      this.#checksums.delete(checksum);
    }
  }

  close(): void {
    this.#cancelTimer?.();
  }
}
