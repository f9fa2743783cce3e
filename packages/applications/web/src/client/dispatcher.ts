/** Hands a client's operations to its session in the order in which they were made. */

import type { RunInContext } from './callers.ts';
import type { ClientOptions, FollowOptions } from './options.ts';
import type { PendingCall } from './pending-call.ts';
import { Reader, type Source } from './reader.ts';
import { Scopes } from './scopes.ts';

export class Dispatcher implements Source {
  readonly #scopes: Scopes;
  readonly #contexts = new WeakMap<Reader, RunInContext>();
  /** The streams that have not been read yet, by their key. */
  readonly #unread = new Map<string, Set<Reader>>();

  constructor(options: ClientOptions, timeout: number) {
    this.#scopes = new Scopes(options, timeout);
  }

  call(call: PendingCall): void {
    const { group, key } = call.request;
    // A stream that was made before the call must see what the call causes.
    for (const reader of this.#unread.get(key) ?? []) if (reader.request.group === group) this.add(reader);
    this.#scopes.add(call, this.#scopes.captureContext());
  }

  read(request: Reader['request'], options: FollowOptions): Reader {
    const reader = new Reader(this, request, options);
    this.#contexts.set(reader, this.#scopes.captureContext());
    if (!options.signal?.aborted)
      this.#unread.set(request.key, (this.#unread.get(request.key) ?? new Set()).add(reader));
    return reader;
  }

  add(reader: Reader): void {
    this.remove(reader);
    this.#scopes.add(reader, this.#contexts.get(reader) as RunInContext);
  }

  remove(reader: Reader): void {
    const unread = this.#unread.get(reader.request.key);
    if (unread?.delete(reader) && unread.size === 0) this.#unread.delete(reader.request.key);
  }
}
