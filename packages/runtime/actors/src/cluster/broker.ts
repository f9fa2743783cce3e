/**
 * The message broker that connects the processes of a cluster. `@troupe/nats` and `@troupe/postgres` implement it on
 * real servers, and `@troupe/sim` in virtual time. One conformance suite runs against all three.
 *
 * Delivery is at most once. Messages between two connections stay in order until either of them reconnects.
 */

import type { Milliseconds } from '../host/host.ts';

/** One thread's access to the broker. For use by hosts. */
export interface Broker {
  /**
   * Opens a connection, which then reconnects until it is closed.
   *
   * @throws (rejects) TROUPE_CLUSTER_UNREACHABLE, TROUPE_CLUSTER_AUTH
   */
  connect(options: BrokerConnectOptions): Promise<BrokerConnection>;
  /** Returns an id that no other call in any process returns, as `2 * bytes` hexadecimal digits. `bytes` is at least 8. */
  newId(bytes: number): string;
}

/** The name and the timing of a connection. For use by hosts. */
export interface BrokerConnectOptions {
  /** Names the connection in the server's monitoring. */
  readonly label: string;
  /** How long to keep trying to open the first connection, if the server does not respond. */
  readonly connectTimeout: Milliseconds;
  /** The limit for the first attempt to connect. Later attempts get up to `connectTimeout`. */
  readonly handshakeTimeout: Milliseconds;
  /** The time between two pings. The client reconnects after two of these without any traffic. */
  readonly pingInterval: Milliseconds;
  /** The first pause between two attempts to reconnect. */
  readonly reconnectDelay: Milliseconds;
}

/** A change in the state of a connection. For use by hosts. */
export type BrokerStatus =
  | { readonly type: 'disconnect' | 'reconnect'; readonly server: string }
  | { readonly type: 'error'; readonly reason: string };

/** What the server announced in the latest handshake. For use by hosts. */
export interface BrokerInfo {
  /** The size of the largest message, in bytes. */
  readonly maxPayload: number;
  /** Whether the server is configured to store streams. They may still be unavailable. */
  readonly hasStreams: boolean;
}

/** A connection to the broker. For use by hosts. */
export interface BrokerConnection {
  /** The limits and features of the server. */
  readonly info: BrokerInfo;
  /**
   * Names the servers that the connection can use. If two connections have the same `id` and the server of one fails, that
   * connection moves to another server immediately, or the other one fails too. The object is replaced when a server
   * announces a change. It is undefined while the server is about to stop.
   */
  readonly topology: { readonly id: string } | undefined;
  /** The server's reason, while it denies the connection a subject. The connection recovers once that is permitted. */
  readonly denial?: string | undefined;
  /**
   * Sends a message to the subscribers on other connections. The message may be dropped without an error while the
   * connection is down or closed. The caller must not change `data` afterwards.
   *
   * @throws if the connection is up and `data` is larger than `info.maxPayload`
   */
  publish(subject: string, data: Uint8Array): void;
  /**
   * Receives the messages for a subject, also after a reconnect.
   *
   * @param subject An exact subject, without wildcards.
   */
  subscribe(subject: string, receive: (data: Uint8Array) => void): void;
  /** Receives the requests for a subject, also after a reconnect. `reply` behaves like `publish`. */
  serve(subject: string, handle: (reply: (data: Uint8Array) => void) => void): void;
  /**
   * Sends an empty request, and resolves with the replies once there are `max` of them or `timeout` has passed. It
   * resolves early if no other connection subscribes to the subject.
   *
   * @throws (rejects) TROUPE_CLUSTER_AUTH if the user may not use the subject
   */
  request(subject: string, timeout: Milliseconds, max: number): Promise<Uint8Array[]>;
  /** Returns a handle for a stream. The first append creates the stream. */
  stream(options: BrokerStreamOptions): BrokerStream;
  /** Calls a listener when the connection is lost or restored, or the server reports an error. */
  onStatus(listener: (status: BrokerStatus) => void): void;
  /** Resolves with whether the server confirmed, within `timeout`, that it has read everything sent so far. */
  flush(timeout: Milliseconds): Promise<boolean>;
  /** Closes the connection. */
  close(): Promise<void>;
}

/** The settings of a stream. For use by hosts. */
export interface BrokerStreamOptions {
  /** The name of the stream. */
  readonly name: string;
  /** The subject of its entries. */
  readonly subject: string;
  /** The most entries that it keeps. */
  readonly entriesMax: number;
  /** The number of servers that store it. The default is 3 if there are several servers, and otherwise 1. */
  readonly replicas: number | undefined;
  /** The JetStream domain, if the streams are not on the servers that the client connects to. */
  readonly domain?: string | undefined;
  /** The limit for each request. */
  readonly timeout: Milliseconds;
}

/** A log in the broker, with compare-and-set. Both methods reject if it is unavailable. For use by hosts. */
export interface BrokerStream {
  /** Resolves with the last entry, or undefined if the stream is empty or does not exist. Positions start at 1. */
  last(): Promise<{ readonly position: number; readonly data: Uint8Array } | undefined>;
  /**
   * Appends an entry if the last one is at `position`, which is 0 for an empty stream. After a rejection, the entry may
   * or may not have been appended.
   *
   * @returns The position of the new entry, or undefined if the stream ends elsewhere.
   */
  append(position: number, data: Uint8Array): Promise<number | undefined>;
}
