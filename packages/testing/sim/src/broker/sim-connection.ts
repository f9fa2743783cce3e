/** The client side of a connection to the simulated broker. It pings and reconnects as the NATS client does. */
import {
  type BrokerConnection,
  type BrokerConnectOptions,
  type BrokerInfo,
  type BrokerStatus,
  type BrokerStream,
  type BrokerStreamOptions,
  ConnectionTiming,
} from '@troupe/actors';
import { TroupeError } from '@troupe/protocol';
import type { Server } from './server.ts';
import type { Socket } from './socket.ts';

/** What a connection needs from the broker and from its thread. */
export interface ConnectionHost {
  readonly server: Server;
  now(): number;
  after(delay: number, label: string, run: () => void): void;
  newId(bytes: number): string;
  /** Returns a number from 0 to 1 that differs between calls. */
  jitter(): number;
  openSocket(): Socket;
  /** Closes a socket from the client's side. Unless that is orderly, the data in flight may be lost or arrive late. */
  closeSocket(socket: Socket, isOrderly: boolean): void;
}

type Receiver = (data: Uint8Array, replyTo: string | undefined) => void;

const ADDRESS = 'simulated';
const NO_RESPONSE = 'no response';

export class SimConnection implements BrokerConnection {
  private readonly host: ConnectionHost;
  private readonly server: Server;
  private readonly options: BrokerConnectOptions;
  private readonly timing: ConnectionTiming;
  private readonly receivers = new Map<string, Receiver[]>();
  private readonly listeners: ((status: BrokerStatus) => void)[] = [];
  /** Functions that end the requests in flight when the connection closes. */
  private readonly pending = new Set<() => void>();
  /** The current socket, which may still be in its handshake. */
  private socket: Socket | undefined = undefined;
  private lastTopology: { readonly isolated: ReadonlySet<string>; readonly id: string } | undefined = undefined;
  private isUp = false;
  private isClosed = false;

  constructor(host: ConnectionHost, options: BrokerConnectOptions) {
    this.host = host;
    this.server = host.server;
    this.options = options;
    this.timing = new ConnectionTiming(options);
  }

  get info(): BrokerInfo {
    return this.server.info;
  }

  /** All connections are in one cluster, whose servers announce a split and its end. */
  get topology(): BrokerConnection['topology'] {
    const { isolated } = this.server;
    if (this.lastTopology?.isolated !== isolated) this.lastTopology = { isolated, id: ADDRESS };
    return this.lastTopology;
  }

  /** Opens the first socket. Only an attempt without a response is repeated. */
  open(): Promise<BrokerConnection> {
    const since = this.host.now();
    const deadline = since + this.options.connectTimeout;
    const { promise, resolve, reject } = Promise.withResolvers<BrokerConnection>();
    const attempt = (): void =>
      this.dial(since, (failure) => {
        if (failure === undefined) resolve(this);
        else if (failure === NO_RESPONSE && this.host.now() < deadline) attempt();
        else
          reject(new TroupeError('TROUPE_CLUSTER_UNREACHABLE', `Cannot connect to the simulated broker: ${failure}.`));
      });
    attempt();
    return promise;
  }

  publish(subject: string, data: Uint8Array): void {
    const { maxPayload } = this.info;
    if (this.isUp && data.length > maxPayload)
      throw new RangeError(`A message of ${data.length} bytes exceeds the max_payload of ${maxPayload} bytes.`);
    this.send((socket) => this.server.route(socket, subject, data), data.length);
  }

  subscribe(subject: string, receive: Receiver): void {
    this.receivers.set(subject, [...(this.receivers.get(subject) ?? []), receive]);
    this.sendSubscription(subject);
  }

  serve(subject: string, handle: (reply: (data: Uint8Array) => void) => void): void {
    this.subscribe(subject, (_, replyTo) => {
      if (replyTo !== undefined) handle((data) => this.publish(replyTo, data));
    });
  }

  async request(subject: string, timeout: number, max: number): Promise<Uint8Array[]> {
    const inbox = `inbox.${this.host.newId(8)}`;
    const replies: Uint8Array[] = [];
    await this.call(timeout, undefined, (finish) => {
      this.subscribe(inbox, (data) => {
        if (replies.length < max && replies.push(data) === max) finish(undefined);
      });
      this.send((socket) => {
        if (!this.server.route(socket, subject, new Uint8Array(), inbox)) socket.toClient.send(() => finish(undefined));
      });
    });
    this.receivers.delete(inbox);
    this.send((socket) => this.server.sockets.get(socket)?.delete(inbox));
    return replies;
  }

  stream({ name, timeout }: BrokerStreamOptions): BrokerStream {
    const { server } = this;
    const ask = async <Result>(serve: () => Result | Error): Promise<Result> => {
      const result = await this.call<Result | Error>(timeout, new Error('timeout'), (finish) =>
        this.send((socket) => {
          if (server.info.hasStreams && !server.servesStreams(socket)) return;
          const response = server.info.hasStreams ? serve() : new Error('JetStream is not enabled');
          socket.toClient.send(() => finish(response));
        }),
      );
      if (result instanceof Error) throw result;
      return result;
    };
    return {
      last: () => ask(() => server.streams.get(name)),
      append: (position, data) => ask(() => server.append(name, position, data)),
    };
  }

  onStatus(listener: (status: BrokerStatus) => void): void {
    this.listeners.push(listener);
  }

  flush(timeout: number): Promise<boolean> {
    return this.call<boolean>(timeout, false, (finish) => this.ping(() => finish(true)));
  }

  async close(): Promise<void> {
    this.end(true);
    for (const finish of this.pending) finish();
  }

  /** Closes the socket permanently. It runs none of the thread's code, because the thread may have crashed. */
  end(isOrderly: boolean): void {
    this.isClosed = true;
    this.closeSocket(isOrderly);
  }

  /** Resolves with the first value passed to `finish`, or with `fallback` at the timeout or when the connection closes. */
  private call<Result>(
    timeout: number,
    fallback: Result,
    start: (finish: (result: Result) => void) => void,
  ): Promise<Result> {
    if (this.isClosed) return Promise.resolve(fallback);
    return new Promise((resolve) => {
      const finish = (result: Result): void => {
        if (this.pending.delete(giveUp)) resolve(result);
      };
      const giveUp = (): void => finish(fallback);
      this.pending.add(giveUp);
      this.host.after(timeout, 'broker timeout', giveUp);
      start(finish);
    });
  }

  /** Runs a function on the server, unless the connection is down or loses the message. */
  private send(serve: (socket: Socket) => void, bytes = 0): void {
    const { socket } = this;
    if (this.isUp) socket?.toServer.send(() => serve(socket), bytes);
  }

  private sendSubscription(subject: string): void {
    this.send((socket) => this.server.sockets.get(socket)?.add(subject));
  }

  private ping(onPong: () => void): void {
    this.send((socket) => socket.toClient.send(onPong));
  }

  /** Makes one attempt to connect. There has been no connection since the given time. */
  private dial(since: number, done: (failure: string | undefined) => void): void {
    const socket = this.host.openSocket();
    this.socket = socket;
    const fail = (reason: string): void => {
      if (this.socket !== socket || this.isUp) return;
      this.closeSocket(true);
      done(reason);
    };
    socket.onClosed = fail;
    this.host.after(this.timing.handshakeTimeout(this.host.now() - since), 'broker timeout', () => fail(NO_RESPONSE));
    socket.toServer.send(() =>
      this.server.accept(socket, () => {
        this.begin(socket);
        done(undefined);
      }),
    );
  }

  private begin(socket: Socket): void {
    this.isUp = true;
    socket.onClosed = () => this.reconnect();
    let hasReceived = true;
    socket.onMessage = (subject, data, replyTo) => {
      hasReceived = true;
      for (const receive of this.receivers.get(subject) ?? []) receive(data, replyTo);
    };
    for (const subject of this.receivers.keys()) this.sendSubscription(subject);
    const onTimer = (): void => {
      if (this.socket !== socket) return;
      if (this.timing.isDead(hasReceived)) return this.reconnect();
      hasReceived = false;
      this.ping(() => (hasReceived = true));
      this.host.after(this.options.pingInterval, 'broker ping', onTimer);
    };
    this.host.after(this.options.pingInterval, 'broker ping', onTimer);
  }

  private reconnect(): void {
    this.closeSocket(false);
    const since = this.host.now();
    const delay = (): number => this.timing.reconnectDelay(this.host.now() - since, this.host.jitter());
    const attempt = (): void => {
      if (this.isClosed) return;
      this.dial(since, (failure) => {
        if (failure === undefined) this.report('reconnect');
        else this.host.after(delay(), 'broker reconnect', attempt);
      });
    };
    attempt();
    this.report('disconnect');
  }

  private closeSocket(isOrderly: boolean): void {
    if (this.socket !== undefined) this.host.closeSocket(this.socket, isOrderly);
    this.socket = undefined;
    this.isUp = false;
  }

  private report(type: 'disconnect' | 'reconnect'): void {
    for (const listener of this.listeners) listener({ type, server: ADDRESS });
  }
}
