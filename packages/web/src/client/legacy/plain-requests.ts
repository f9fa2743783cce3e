/**
 * The client under the defaults of 0.3. Each call is a request of its own, made in the caller's async context, because
 * any `fetch`, even the global one, may add the credentials of that context. A stream opens at its first read.
 */

import type { ClientOptions, FollowOptions } from '../options.ts';
import type { PendingCall } from '../pending-call.ts';
import { Reader, type Source } from '../reader.ts';
import { contexts, identityOf } from '../scopes.ts';
import { Transport } from '../transport.ts';
import type { Connection } from './connection.ts';
import { Gateway03 } from './gateway-0.3.ts';

export class PlainRequests implements Source {
  readonly #transport: Transport;
  readonly #gateway: Gateway03;
  readonly #hasFunction: boolean;
  /** The connections of follows, by the identity of their headers. */
  readonly #connections = new Map<string | undefined, Connection>();

  constructor(options: ClientOptions) {
    this.#transport = new Transport(options);
    this.#gateway = new Gateway03(this.#transport);
    this.#hasFunction = typeof options.headers === 'function';
  }

  call(call: PendingCall): void {
    void this.#gateway.send(call);
  }

  read(request: Reader['request'], options: FollowOptions): Reader {
    return new Reader(this, request, options);
  }

  add(reader: Reader): void {
    if (contexts && this.#hasFunction && reader.request.verb === 'follow') return void this.#addByHeaders(reader);
    reader.source = this.#gateway.connectionFor(reader);
    reader.source.add(reader);
  }

  /** A stream that has not been read holds nothing. */
  remove(): void {}

  /** Follows share a request only if their headers agree, because a server may share the client among its users. */
  async #addByHeaders(reader: Reader): Promise<void> {
    let isRemoved = false;
    reader.source = { add() {}, remove: () => void (isRemoved = true) };
    const identity = await this.#transport.headers(false).then(identityOf, () => undefined);
    if (isRemoved) return;
    for (const [each, { isIdle }] of this.#connections) if (isIdle) this.#connections.delete(each);
    const connection = this.#connections.get(identity) ?? this.#gateway.connect(contexts?.snapshot());
    if (identity !== undefined) this.#connections.set(identity, connection);
    reader.source = connection;
    connection.add(reader);
  }
}
