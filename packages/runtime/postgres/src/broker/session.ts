/**
 * One database session of the broker, until it fails. It runs statements in order, one at a time. The messages that are
 * published meanwhile share the next statement, and so take the server's notification lock once.
 */

import { clearInterval, setInterval } from 'node:timers';
import { type ConnectionTiming, plainError } from '@troupe/actors';
import { threshold } from '@troupe/protocol/internal';
import type { Client, Notification } from 'pg';
import { queryOn } from '../values.ts';
import { addressOf, disconnect, type Handshake, readState } from './handshake.ts';
import { Sealer } from './sealer.ts';
import { COUNT_LISTENERS, END_STALLED, listenTo, PUBLISH } from './statements.ts';

export interface SessionEvents {
  message(subject: string, data: Uint8Array): void;
  error(reason: string): void;
  /** The session has failed, and is closed. */
  lost(): void;
}

interface Batch {
  readonly channels: string[];
  readonly payloads: string[];
  bytes: number;
}

/** A statement takes no further message beyond this size. */
const BATCH_BYTES = threshold('postgres.session.batchBytes', 256 * 1024, [1_024]);
/** Messages are dropped while this many bytes wait for the server. */
const UNSENT_BYTES_MAX = 64 * 1024 * 1024;
/** A busy database answers late, and a reconnect adds to its load. It is checked less often than NATS is pinged. */
const PINGS_PER_CHECK = 3;
/** The checks after which a listener that does not read is disconnected. */
const STALLED_CHECKS = 20;
/** The share of the notification queue at which an error is reported. */
const USAGE_WARNING = 0.1;

export class BrokerSession {
  readonly address: string;
  readonly topology: { readonly id: string };
  private readonly client: Client;
  private readonly key: Buffer;
  private readonly sealer: Sealer;
  private readonly events: SessionEvents;
  /** The subject of each channel that the session listens to. */
  private readonly subjects = new Map<string, string>();
  private readonly timer: NodeJS.Timeout;
  private last: Promise<unknown> = Promise.resolve();
  /** The last statement in the queue, if it publishes and has not been sent. */
  private batch: Batch | undefined = undefined;
  private unsentBytes = 0;
  private hasReceived = true;
  private isClosed = false;

  constructor(
    { client, key, serverId }: Handshake,
    pingInterval: number,
    timing: ConnectionTiming,
    events: SessionEvents,
  ) {
    this.address = addressOf(client);
    this.topology = { id: `postgres ${serverId}` };
    this.client = client;
    this.key = key;
    this.sealer = new Sealer(key);
    this.events = events;
    client.on('error', this.lose).on('notification', (notification) => this.receive(notification));
    const interval = PINGS_PER_CHECK * pingInterval;
    this.timer = setInterval(() => {
      if (timing.isDead(this.hasReceived)) return this.lose();
      this.hasReceived = false;
      this.inTurn(() => this.check(STALLED_CHECKS * interval)).catch(this.fail);
    }, interval).unref();
  }

  query<Row>(text: string, ...values: unknown[]): Promise<Row[]> {
    return this.inTurn(() => queryOn<Row>(this.client, text, values));
  }

  listen(subjects: readonly string[]): void {
    const { sealer } = this;
    for (const subject of subjects) this.subjects.set(sealer.channelOf(subject), subject);
    this.query(subjects.map((subject) => listenTo(sealer.channelOf(subject), sealer.lockOf(subject))).join('')).catch(
      this.fail,
    );
  }

  /** Counts the other sessions that listen to a subject. */
  async countListeners(subject: string): Promise<number> {
    const [row] = await this.query<{ count: number }>(COUNT_LISTENERS, this.sealer.lockOf(subject));
    return row?.count ?? 0;
  }

  publish(subject: string, data: Uint8Array): void {
    if (this.unsentBytes > UNSENT_BYTES_MAX) return;
    if (this.batch === undefined || this.batch.bytes >= BATCH_BYTES.value) this.batch = this.queueBatch();
    const channel = this.sealer.channelOf(subject);
    for (const payload of this.sealer.seal(channel, data)) {
      this.batch.channels.push(channel);
      this.batch.payloads.push(payload);
      this.batch.bytes += payload.length;
      this.unsentBytes += payload.length;
    }
  }

  close(): void {
    this.isClosed = true;
    clearInterval(this.timer);
    disconnect(this.client);
  }

  private queueBatch(): Batch {
    const batch: Batch = { channels: [], payloads: [], bytes: 0 };
    this.inTurn(() => {
      if (this.batch === batch) this.batch = undefined;
      this.unsentBytes -= batch.bytes;
      // Neither identifiers nor base64 need quotes in an array.
      const values = [`{${batch.channels.join()}}`, `{${batch.payloads.join()}}`];
      return this.client.query({ name: 'troupe_publish', text: PUBLISH, values });
    }).catch(this.fail);
    return batch;
  }

  private inTurn<T>(statement: () => Promise<T>): Promise<T> {
    this.batch = undefined;
    const result = this.last.then(statement);
    this.last = result.then(this.onTraffic, this.onTraffic);
    return result;
  }

  private receive({ channel, payload = '' }: Notification): void {
    this.onTraffic();
    const subject = this.subjects.get(channel);
    if (subject === undefined || this.isClosed) return;
    let data: Uint8Array | undefined;
    try {
      data = this.sealer.open(channel, payload);
    } catch {
      this.events.error("A notification was dropped, because it is repeated or not sealed with the cluster's key.");
    }
    if (data !== undefined) this.events.message(subject, data);
  }

  /** Serves as the ping. It also finds a demoted server, a new key, and listeners that hold up the notification queue. */
  private async check(stalledAfter: number): Promise<void> {
    const { key, usage } = await readState(this.client);
    if (!key.equals(this.key)) return this.lose();
    // A managed server may forbid this. The usage is then reported below.
    if (usage > 0) await queryOn(this.client, END_STALLED, [stalledAfter]).catch(() => {});
    if (usage >= USAGE_WARNING)
      this.events.error(
        'The notification queue is filling up. End the session that has run LISTEN and stays in a transaction, or does not read.',
      );
  }

  private readonly onTraffic = (): void => {
    this.hasReceived = true;
  };

  private readonly fail = (error: unknown): void => {
    if (!this.isClosed) this.events.error(plainError(error).message);
    this.lose();
  };

  private readonly lose = (): void => {
    if (this.isClosed) return;
    this.close();
    this.events.lost();
  };
}
