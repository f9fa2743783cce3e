/** The broker interface on LISTEN and NOTIFY. A connection is a series of database sessions. */

import { randomBytes } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as actors from '@troupe/actors';
import { ConnectionTiming, plainError } from '@troupe/actors';
import { keepTextOutOfCode } from '@troupe/codec';
import { withDeadline } from './deadline.ts';
import { disconnect, handshake, isTransient, type Target } from './handshake.ts';
import { BrokerSession } from './session.ts';
import { APPEND_FIRST, APPEND_NEXT, READ_LAST } from './statements.ts';

const PAYLOAD_MAX = 1024 * 1024;
/** How long a connection that closes waits for its last messages to be sent, in milliseconds. */
const CLOSE_TIMEOUT = 1_000;
/** A request consists of its id and the subject for replies. A reply starts with that id. */
const REQUEST_ID_BYTES = 8;

const newId = (bytes: number): string => randomBytes(bytes).toString('hex');

/** Returns the broker that consists of one database. */
export function postgresBroker(target: Target, maxPayload: number = PAYLOAD_MAX): actors.Broker {
  return { newId, connect: (options) => new PostgresConnection(target, options, maxPayload).open() };
}

class PostgresConnection implements actors.BrokerConnection {
  readonly info: actors.BrokerInfo;
  private readonly target: Target;
  private readonly options: actors.BrokerConnectOptions;
  private readonly timing: ConnectionTiming;
  private readonly inbox = `inbox.${newId(16)}`;
  private readonly receivers = new Map<string, ((data: Uint8Array) => void)[]>();
  private readonly requests = new Map<string, { add(reply: Uint8Array): void; end(): void }>();
  private readonly listeners: ((status: actors.BrokerStatus) => void)[] = [];
  private readonly closing = new AbortController();
  private session: BrokerSession | undefined = undefined;

  constructor(target: Target, options: actors.BrokerConnectOptions, maxPayload: number) {
    this.info = { maxPayload, hasStreams: true };
    this.target = target;
    this.options = options;
    this.timing = new ConnectionTiming(options);
    this.subscribe(this.inbox, (reply) =>
      this.requests
        .get(Buffer.from(reply.subarray(0, REQUEST_ID_BYTES)).toString('hex'))
        ?.add(reply.subarray(REQUEST_ID_BYTES)),
    );
  }

  async open(): Promise<this> {
    // This precedes the first await, because another thread may forward a value from the network before then.
    keepTextOutOfCode();
    const { connectTimeout, reconnectDelay } = this.options;
    const until = performance.now() + connectTimeout;
    for (;;) {
      try {
        await this.startSession(connectTimeout);
        return this;
      } catch (error) {
        if (!isTransient(error) || performance.now() >= until) throw error;
        await sleep(reconnectDelay);
      }
    }
  }

  get topology(): actors.BrokerConnection['topology'] {
    return this.session?.topology;
  }

  publish(subject: string, data: Uint8Array): void {
    if (this.session !== undefined && data.length > this.info.maxPayload)
      throw new RangeError(`A message of ${data.length} bytes exceeds the max_payload of ${this.info.maxPayload}.`);
    this.session?.publish(subject, data);
  }

  subscribe(subject: string, receive: (data: Uint8Array) => void): void {
    this.receivers.set(subject, [...(this.receivers.get(subject) ?? []), receive]);
    this.session?.listen([subject]);
  }

  serve(subject: string, handle: (reply: (data: Uint8Array) => void) => void): void {
    this.subscribe(subject, (request) => {
      const inbox = Buffer.from(request).toString('utf8', REQUEST_ID_BYTES);
      handle((data) => this.publish(inbox, Buffer.concat([request.subarray(0, REQUEST_ID_BYTES), data])));
    });
  }

  async request(subject: string, timeout: number, max: number): Promise<Uint8Array[]> {
    if (this.closing.signal.aborted) return [];
    const id = newId(REQUEST_ID_BYTES);
    const replies: Uint8Array[] = [];
    const { promise, resolve: end } = Promise.withResolvers<void>();
    let expected = max;
    this.requests.set(id, { end, add: (reply) => replies.push(reply) >= expected && end() });
    this.publish(subject, Buffer.concat([Buffer.from(id, 'hex'), Buffer.from(this.inbox)]));
    // Without a count the request must time out, because an early end means that the subject has no subscriber.
    this.session?.countListeners(subject).then(
      (count) => {
        expected = Math.min(max, count);
        if (replies.length >= expected) end();
      },
      () => {},
    );
    await withDeadline(promise, timeout).catch(() => {});
    this.requests.delete(id);
    return replies.slice(0, max);
  }

  /** A stream is one row, which has its last entry. */
  stream({ name, timeout }: actors.BrokerStreamOptions): actors.BrokerStream {
    const last: actors.BrokerStream['last'] = async () => {
      const [row] = await this.query<{ position: string; data: Buffer }>(timeout, READ_LAST, name);
      return row && { position: Number(row.position), data: row.data };
    };
    return {
      last,
      append: async (position, data) => {
        const written = await (position === 0
          ? this.query(timeout, APPEND_FIRST, name, data)
          : this.query(timeout, APPEND_NEXT, name, data, position));
        if (written.length > 0) return position + 1;
        if ((await last()) === undefined) throw new Error(`The stream ${name} has been deleted.`);
        return undefined;
      },
    };
  }

  onStatus(listener: (status: actors.BrokerStatus) => void): void {
    this.listeners.push(listener);
  }

  flush(timeout: number): Promise<boolean> {
    return this.query(timeout, 'SELECT').then(
      () => true,
      () => false,
    );
  }

  async close(): Promise<void> {
    const { session } = this;
    // A process that restarts right away must find its name free, even if the server has not ended this session yet.
    const sent = this.query(CLOSE_TIMEOUT, 'SELECT pg_advisory_unlock_all()').catch(() => {});
    this.session = undefined;
    this.closing.abort();
    for (const { end } of this.requests.values()) end();
    await sent;
    session?.close();
  }

  private async query<Row>(timeout: number, text: string, ...values: unknown[]): Promise<Row[]> {
    if (this.session === undefined) throw new Error('There is no connection to PostgreSQL.');
    return await withDeadline(this.session.query<Row>(text, ...values), timeout);
  }

  private async startSession(timeout: number): Promise<void> {
    const { signal } = this.closing;
    const { label, pingInterval, reconnectDelay } = this.options;
    const opened = await handshake(this.target, label, timeout, signal);
    if (signal.aborted) return disconnect(opened.client);
    const startedAt = performance.now();
    const session: BrokerSession = new BrokerSession(opened, pingInterval, this.timing, {
      message: (subject, data) => {
        for (const receive of this.receivers.get(subject) ?? []) receive(data);
      },
      error: (reason) => this.report({ type: 'error', reason }),
      lost: () => void this.reconnect(session.address, Math.max(0, startedAt + reconnectDelay - performance.now())),
    });
    session.listen([...this.receivers.keys()]);
    this.session = session;
  }

  /** Each attempt resolves the host name again, and so finds a new primary. */
  private async reconnect(server: string, firstDelay: number): Promise<void> {
    const { signal } = this.closing;
    this.session = undefined;
    this.report({ type: 'disconnect', server });
    const since = performance.now();
    const downFor = (): number => performance.now() - since;
    for (let delay = firstDelay; !signal.aborted; delay = this.timing.reconnectDelay(downFor(), Math.random())) {
      try {
        await sleep(delay, undefined, { signal });
        await this.startSession(this.timing.handshakeTimeout(downFor()));
        return this.report({ type: 'reconnect', server });
      } catch (error) {
        this.report({ type: 'error', reason: plainError(error).message });
      }
    }
  }

  private report(status: actors.BrokerStatus): void {
    if (!this.closing.signal.aborted) for (const listener of this.listeners) listener(status);
  }
}
