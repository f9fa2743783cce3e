/** Hands a client's operations to its session in the order in which they were made, or else to a gateway of release 0.3. */

import { Gateway03 } from './legacy/gateway-0.3.ts';
import type { ClientOptions, FollowOptions } from './options.ts';
import { PendingCall } from './pending-call.ts';
import { Reader, type Source } from './reader.ts';
import { type RunInContext, Scopes } from './scopes.ts';
import { lost, Transport } from './transport.ts';

export class Dispatcher implements Source {
  readonly #scopes: Scopes;
  readonly #contexts = new WeakMap<PendingCall | Reader, RunInContext>();
  readonly #legacy: Gateway03;
  /** The streams that have not been read yet, by their key. */
  readonly #unread = new Map<string, Set<Reader>>();

  constructor(options: ClientOptions, timeout: number) {
    this.#legacy = new Gateway03(new Transport(options));
    this.#scopes = new Scopes(options, timeout, (tasks) => {
      this.#legacy.onDetected();
      for (const task of tasks)
        this.#contextOf(task)(() => {
          if (task instanceof PendingCall) this.#legacy.call(task);
          else if (task.isRepeat && task.request.verb === 'stream') task.end(lost());
          else this.add(task);
        });
    });
  }

  call(call: PendingCall): void {
    const { group, key } = call.request;
    // A stream that was made before the call must see what the call causes.
    for (const reader of this.#unread.get(key) ?? []) if (reader.request.group === group) this.add(reader);
    if (this.#legacy.isInUse(key)) this.#legacy.call(call);
    else this.#scopes.add(call, this.#contextOf(call));
  }

  read(request: Reader['request'], options: FollowOptions): Reader {
    const reader = new Reader(this, request, options);
    this.#contextOf(reader);
    if (!options.signal?.aborted)
      this.#unread.set(request.key, (this.#unread.get(request.key) ?? new Set()).add(reader));
    return reader;
  }

  add(reader: Reader): void {
    this.remove(reader);
    const legacy = this.#legacy;
    if (!legacy.isInUse(reader.request.key)) return this.#scopes.add(reader, this.#contextOf(reader));
    reader.source = legacy.connectionFor(reader);
    reader.source.add(reader);
  }

  remove(reader: Reader): void {
    const unread = this.#unread.get(reader.request.key);
    if (unread?.delete(reader) && unread.size === 0) this.#unread.delete(reader.request.key);
  }

  /** Returns the async context of the first call for this operation. */
  #contextOf(task: PendingCall | Reader): RunInContext {
    const context = this.#contexts.get(task) ?? this.#scopes.captureContext();
    this.#contexts.set(task, context);
    return context;
  }
}
