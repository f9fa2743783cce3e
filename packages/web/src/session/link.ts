/** The response to one frame. It reads the session's updates until the next frame replaces it. */

import type { ClientHost } from '@troupe/service-kit';
import type { Failure, Message } from '../contract.ts';
import type { Batch } from './outbox.ts';

/** The stall timeout of a gateway that has closed, in milliseconds. */
const CLOSING_STALL = 1_000;

export interface LinkSource {
  readonly first: Message;
  /** Delivers undefined if the session cannot be reached. */
  read(deliver: (batch: Batch | undefined) => void): void;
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

  /** Yields each message as JSON between two strings. */
  async *messages(before: string, after: string): AsyncGenerator<string> {
    const { first } = this.#source;
    for (let batch: Batch | undefined = [JSON.stringify(first), first.isLost === true]; batch !== undefined; ) {
      this.#busySince = this.#host.now();
      yield before + batch[0] + after;
      this.#busySince = undefined;
      if (batch[1] || this.#isClosed) return;
      batch =
        this.#last ??
        (await new Promise<Batch | undefined>((resolve) => {
          this.#interrupt = resolve;
          this.#source.read(resolve);
        }));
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
