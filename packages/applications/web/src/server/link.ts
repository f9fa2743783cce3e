/** A streaming response. It reads a session's updates or a feed, and closes if its reader stalls. */

import type { ClientHost } from '@troupe/service-kit';
import type { Failure, Message } from '../contract.ts';

/** The stall timeout of a gateway that has closed, in milliseconds. */
const CLOSING_STALL = 1_000;

/** A message as text, and whether it is the link's last. */
export type Batch = readonly [text: string, isLast: boolean];

export interface LinkSource {
  readonly first?: Message;
  /** Delivers undefined if the source has ended or cannot be reached. */
  read(deliver: (batch: Batch | undefined | Promise<Batch | undefined>) => void): void;
  close(): void;
}

export class Link {
  /** Closes the connection of a reader that has stalled. */
  onStall: (() => void) | undefined = undefined;
  readonly #host: ClientHost;
  readonly #source: LinkSource;
  #stallTimeout: number;
  /** When the reader was handed a message, until it asks for the next. */
  #busySince: number | undefined;
  #cancelTimer: (() => void) | undefined = undefined;
  #interrupt: ((batch: Batch | undefined) => void) | undefined = undefined;
  #last: Batch | undefined = undefined;
  #isClosed = false;

  constructor(host: ClientHost, source: LinkSource, stallTimeout: number) {
    this.#host = host;
    this.#source = source;
    this.#stallTimeout = stallTimeout;
    this.#busySince = host.now();
    this.#watchForStall();
  }

  /** Yields each message between two strings. */
  async *messages(before = '', after = ''): AsyncGenerator<string> {
    const { first } = this.#source;
    let batch: Batch | undefined = first ? [JSON.stringify(first), first.isLost === true] : await this.#read();
    while (batch !== undefined) {
      this.#busySince = this.#host.now();
      yield before + batch[0] + after;
      if (batch[1] || this.#isClosed) return;
      batch = this.#last ?? (await this.#read());
    }
  }

  /** Ends the response, and leaves the session as it is. */
  fail(error: Failure): void {
    this.#last = [JSON.stringify({ error } satisfies Message), true];
    this.#interrupt?.(this.#last);
  }

  /** Keeps a stalled reader from delaying the server's shutdown. */
  shortenStallTimeout(): void {
    this.#stallTimeout = Math.min(this.#stallTimeout, CLOSING_STALL);
    this.#watchForStall();
  }

  /** Called when the reader has left, or has all messages. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#cancelTimer?.();
    this.#interrupt?.(undefined);
    this.#source.close();
  }

  #read(): Promise<Batch | undefined> {
    this.#busySince = undefined;
    return new Promise((resolve) => this.#source.read((this.#interrupt = resolve)));
  }

  #watchForStall(): void {
    const now = this.#host.now();
    const left = this.#stallTimeout - (now - (this.#busySince ?? now));
    this.#cancelTimer?.();
    if (left > 0) this.#cancelTimer = this.#host.after(left, () => this.#watchForStall());
    else {
      this.close();
      this.onStall?.();
    }
  }
}
