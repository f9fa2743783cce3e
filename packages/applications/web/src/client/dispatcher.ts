/** Hands a client's operations to its session in the order in which they were made. */

import type { FollowOptions } from './options.ts';
import type { PendingCall } from './pending-call.ts';
import { Reader, type Source } from './reader.ts';
import type { ClientSession } from './session.ts';

export class Dispatcher implements Source {
  readonly #session: ClientSession;
  /** The streams that have not been read yet, by their key. */
  readonly #unread = new Map<string, Set<Reader>>();

  constructor(session: ClientSession) {
    this.#session = session;
  }

  call(call: PendingCall): void {
    const { group, key } = call.request;
    // A stream that was made before the call must see what the call causes.
    for (const reader of this.#unread.get(key) ?? []) if (reader.request.group === group) this.add(reader);
    this.#session.add(call);
  }

  read(request: Reader['request'], options: FollowOptions): Reader {
    const reader = new Reader(this, request, options);
    if (!options.signal?.aborted)
      this.#unread.set(request.key, (this.#unread.get(request.key) ?? new Set()).add(reader));
    return reader;
  }

  add(reader: Reader): void {
    this.remove(reader);
    reader.source = this.#session.operations;
    this.#session.add(reader);
  }

  remove(reader: Reader): void {
    const unread = this.#unread.get(reader.request.key);
    if (unread?.delete(reader) && unread.size === 0) this.#unread.delete(reader.request.key);
  }
}
