/** Hands a client's operations to its session in the order in which they were made, or else to a gateway of release 0.3. */

import { Gateway03 } from './legacy/gateway-0.3.ts';
import type { ClientOptions, FollowOptions } from './options.ts';
import { PendingCall } from './pending-call.ts';
import { Reader, type Source } from './reader.ts';
import { Session } from './session.ts';
import { lost, Transport } from './transport.ts';

export class Dispatcher implements Source {
  readonly #session: Session;
  readonly #legacy: Gateway03;
  /** The streams that have not been read yet, by their key. */
  readonly #unread = new Map<string, Set<Reader>>();

  constructor(options: ClientOptions, timeout: number) {
    const transport = new Transport(options);
    this.#legacy = new Gateway03(transport);
    this.#session = new Session(transport, options, timeout, (tasks) => {
      this.#legacy.onDetected();
      for (const task of tasks)
        if (task instanceof PendingCall) this.#legacy.call(task);
        else if (task.isRepeat && task.request.verb === 'stream') task.end(lost());
        else this.add(task);
    });
  }

  call(call: PendingCall): void {
    const { group, key } = call.request;
    // A stream that was made before the call must see what the call causes.
    for (const reader of this.#unread.get(key) ?? []) if (reader.request.group === group) this.add(reader);
    if (this.#legacy.isInUse(key)) this.#legacy.call(call);
    else this.#session.operations.add(call);
  }

  read(request: Reader['request'], options: FollowOptions): Reader {
    const reader = new Reader(this, request, options);
    if (!options.signal?.aborted)
      this.#unread.set(request.key, (this.#unread.get(request.key) ?? new Set()).add(reader));
    return reader;
  }

  add(reader: Reader): void {
    this.remove(reader);
    const legacy = this.#legacy;
    reader.source = legacy.isInUse(reader.request.key) ? legacy.connectionFor(reader) : this.#session.operations;
    reader.source.add(reader);
  }

  remove(reader: Reader): void {
    const unread = this.#unread.get(reader.request.key);
    if (unread?.delete(reader) && unread.size === 0) this.#unread.delete(reader.request.key);
  }
}
