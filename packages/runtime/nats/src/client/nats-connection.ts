/** A connection of the NATS client, behind the broker interface. */

import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from 'node:timers';
import type { Msg, NatsConnection } from '@nats-io/transport-node';
import type {
  BrokerConnection,
  BrokerConnectOptions,
  BrokerInfo,
  BrokerStatus,
  BrokerStream,
  BrokerStreamOptions,
} from '@troupe/actors';
import { NatsStream } from './nats-stream.ts';

/** The pause before a denied subscription is repeated, in milliseconds. The server does not announce new permissions. */
const RESUBSCRIBE_DELAY = 1_000;
/** A denial is over after this many such pauses, or ping intervals, without another one. */
const DENIAL_PERIODS = 3;

export class ClientConnection implements BrokerConnection {
  private readonly connection: NatsConnection;
  private readonly permissionError: (error: unknown) => Error | undefined;
  private readonly denialTime: number;
  private readonly listeners: ((status: BrokerStatus) => void)[] = [];
  private lastDenial: { readonly reason: string; readonly at: number } | undefined = undefined;
  private lastInfo: NatsConnection['info'];
  private isClosing = false;
  private lastTopology: { readonly info: NatsConnection['info']; readonly id: string } | undefined = undefined;

  /** @param permissionError Returns the error to throw if the client's error means that a permission is missing. */
  constructor(
    connection: NatsConnection,
    { pingInterval }: BrokerConnectOptions,
    permissionError: (error: unknown) => Error | undefined,
  ) {
    this.connection = connection;
    this.permissionError = permissionError;
    this.denialTime = DENIAL_PERIODS * Math.max(RESUBSCRIBE_DELAY, pingInterval);
    this.lastInfo = connection.info;
    void this.watchStatus();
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

  get denial(): string | undefined {
    const { lastDenial } = this;
    return lastDenial && performance.now() - lastDenial.at < this.denialTime ? lastDenial.reason : undefined;
  }

  publish(subject: string, data: Uint8Array): void {
    try {
      this.connection.publish(subject, data);
    } catch (error) {
      if (!this.connection.isClosed()) throw error;
    }
  }

  subscribe(subject: string, receive: (data: Uint8Array) => void): void {
    this.listen(subject, ({ data }) => receive(data));
  }

  serve(subject: string, handle: (reply: (data: Uint8Array) => void) => void): void {
    this.listen(subject, ({ reply }) => {
      if (reply) handle((data) => this.publish(reply, data));
    });
  }

  /** The client drops a subscription that the server denies, so it is repeated until the server accepts it. */
  private listen(subject: string, receive: (message: Msg) => void): void {
    this.connection.subscribe(subject, {
      callback: (error, message) => (error === null ? receive(message) : this.listenLater(subject, receive)),
    });
  }

  private listenLater(subject: string, receive: (message: Msg) => void): void {
    setTimeout(
      () => this.isClosing || this.connection.isClosed() || this.listen(subject, receive),
      RESUBSCRIBE_DELAY,
    ).unref();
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
    this.listeners.push(listener);
  }

  private async watchStatus(): Promise<void> {
    for await (const status of this.connection.status()) {
      if (status.type === 'disconnect' || status.type === 'reconnect') this.notify(status);
      else if (status.type === 'error') this.onError(status.error);
    }
  }

  /** Only the first of a series of denials is reported, because every attempt causes another. */
  private onError(error: Error): void {
    const reason = error.message;
    // A user need not be allowed to create a stream that the operator has created.
    const isDenial = this.permissionError(error) !== undefined && !reason.includes('.STREAM.CREATE.');
    if (!isDenial || this.denial === undefined) this.notify({ type: 'error', reason });
    if (isDenial) this.lastDenial = { reason, at: performance.now() };
  }

  private notify(status: BrokerStatus): void {
    for (const listener of this.listeners) listener(status);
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
    this.isClosing = true;
    return this.connection.close();
  }
}
