/** The simulated broker's server: its connections, subscriptions and streams. It behaves like nats-server 2.9. */
import type { BrokerInfo } from '@troupe/actors';
import type { Socket } from './socket.ts';

/** The last entry of a stream. Clients read no other. */
export interface StreamEntry {
  readonly position: number;
  readonly data: Uint8Array;
}

export class Server {
  readonly info: BrokerInfo;
  connectionsMax: number;
  isRunning = true;
  areStreamsAvailable = true;
  /** The processes on the minority side of a split between servers. */
  isolated: ReadonlySet<string> = new Set();
  readonly streams = new Map<string, StreamEntry>();
  /** The open connections, with their subjects. */
  readonly sockets = new Map<Socket, Set<string>>();

  constructor(info: BrokerInfo, connectionsMax: number) {
    this.info = info;
    this.connectionsMax = connectionsMax;
  }

  accept(socket: Socket, onOpen: () => void): void {
    if (!this.isRunning) return this.drop(socket, 'connection refused');
    if (this.sockets.size >= this.connectionsMax) return this.drop(socket, 'maximum connections exceeded');
    this.sockets.set(socket, new Set());
    socket.toClient.send(onOpen);
  }

  /** Closes a connection. The data in flight is lost in both directions. */
  drop(socket: Socket, reason: string): void {
    this.sockets.delete(socket);
    socket.toServer.clear();
    socket.toServer.close();
    socket.toClient.clear();
    socket.toClient.send(() => socket.onClosed(reason));
    socket.toClient.close();
  }

  /** Sends a message to the subscribers on other connections. @returns whether there are any */
  route(from: Socket, subject: string, data: Uint8Array, replyTo?: string): boolean {
    const isIsolated = this.isolated.has(from.process);
    let hasSubscribers = false;
    for (const [socket, subjects] of this.sockets) {
      if (socket === from || !subjects.has(subject) || this.isolated.has(socket.process) !== isIsolated) continue;
      hasSubscribers = true;
      socket.toClient.send(() => socket.onMessage(subject, Buffer.from(data), replyTo), data.length);
    }
    return hasSubscribers;
  }

  /** Returns whether a request for a stream gets a response. Without a quorum, JetStream does not answer. */
  servesStreams(socket: Socket): boolean {
    return this.areStreamsAvailable && !this.isolated.has(socket.process);
  }

  /** @returns the new position, undefined if the stream ends elsewhere, or an error if it does not exist */
  append(name: string, position: number, data: Uint8Array): number | undefined | Error {
    const last = this.streams.get(name);
    if (last === undefined && position !== 0) return new Error('no responders');
    if ((last?.position ?? 0) !== position) return undefined;
    this.streams.set(name, { position: position + 1, data });
    return position + 1;
  }
}
