/** A connection of the NATS client, behind the broker interface. */

import { clearTimeout, setTimeout } from 'node:timers';
import type { NatsConnection } from '@nats-io/transport-node';
import type { BrokerConnection, BrokerInfo, BrokerStatus, BrokerStream, BrokerStreamOptions } from '@troupe/actors';
import { NatsStream } from './nats-stream.ts';

export class ClientConnection implements BrokerConnection {
  private readonly connection: NatsConnection;
  private readonly permissionError: (error: unknown) => Error | undefined;
  private lastInfo: NatsConnection['info'];
  private lastTopology: { readonly info: NatsConnection['info']; readonly id: string } | undefined = undefined;

  /** @param permissionError Returns the error to throw if the client's error means that a permission is missing. */
  constructor(connection: NatsConnection, permissionError: (error: unknown) => Error | undefined) {
    this.connection = connection;
    this.permissionError = permissionError;
    this.lastInfo = connection.info;
  }

  get info(): BrokerInfo {
    // The client forgets the server's information while it reconnects.
    this.lastInfo = this.connection.info ?? this.lastInfo;
    return { maxPayload: this.lastInfo?.max_payload ?? 0, hasStreams: this.lastInfo?.jetstream === true };
  }

  /** A server sends its information again when the advertised servers of its cluster change. */
  get topology(): BrokerConnection['topology'] {
    const { info } = this.connection;
    if (info === undefined || info.ldm === true) return undefined;
    if (this.lastTopology?.info !== info) {
      const canMove = info.cluster !== undefined && this.connection.getServers().length > 1;
      this.lastTopology = { info, id: canMove ? `cluster ${info.cluster}` : info.server_id };
    }
    return this.lastTopology;
  }

  publish(subject: string, data: Uint8Array): void {
    try {
      this.connection.publish(subject, data);
    } catch (error) {
      if (!this.connection.isClosed()) throw error;
    }
  }

  subscribe(subject: string, receive: (data: Uint8Array) => void): void {
    this.connection.subscribe(subject, { callback: (error, message) => void (error ?? receive(message.data)) });
  }

  serve(subject: string, handle: (reply: (data: Uint8Array) => void) => void): void {
    this.connection.subscribe(subject, {
      callback: (error, { reply }) => {
        if (error === null && reply) handle((data) => this.publish(reply, data));
      },
    });
  }

  async request(subject: string, timeout: number, max: number): Promise<Uint8Array[]> {
    const replies: Uint8Array[] = [];
    try {
      for await (const { data } of await this.connection.requestMany(subject, undefined, { maxWait: timeout }))
        if (replies.push(data) >= max) break;
    } catch (error) {
      // Any other error means that the subject has no subscriber, or that the connection was closed.
      const denied = this.permissionError(error);
      if (denied !== undefined) throw denied;
    }
    return replies;
  }

  stream(options: BrokerStreamOptions): BrokerStream {
    return new NatsStream(this.connection, options, this.lastInfo?.cluster !== undefined);
  }

  onStatus(listener: (status: BrokerStatus) => void): void {
    void (async () => {
      for await (const status of this.connection.status()) {
        if (status.type === 'disconnect' || status.type === 'reconnect') listener(status);
        else if (status.type === 'error') listener({ type: 'error', reason: status.error.message });
      }
    })();
  }

  async flush(timeout: number): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const timer = setTimeout(() => resolve(false), timeout);
    this.connection.flush().then(
      () => resolve(true),
      () => resolve(false),
    );
    return await promise.finally(() => clearTimeout(timer));
  }

  close(): Promise<void> {
    return this.connection.close();
  }
}
