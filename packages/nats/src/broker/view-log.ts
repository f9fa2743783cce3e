/**
 * The log of membership views: a JetStream stream with one view per message.
 *
 * It uses only operations that are atomic on nats-server 2.9: appends at an expected stream sequence, and reads from the
 * stream's leader. Key-value updates and direct reads are not.
 */

import {
  JetStreamApiCodes,
  JetStreamApiError,
  type JetStreamManager,
  jetstreamManager,
  StorageType,
} from '@nats-io/jetstream';
import type { NatsConnection } from '@nats-io/transport-node';
import type { LogEntry } from '@troupe/cluster';
import type { Settings } from '../options.ts';
import { decodeRecord, encodeRecord, viewOf } from './records.ts';
import { type Subjects, subjectsOf } from './subjects.ts';

/** The number of views that the stream keeps, for operators to inspect. Processes read only the last. */
const VIEWS_KEPT = 100;
const EMPTY: LogEntry = { position: 0, view: { number: 0, members: [] } };

export class ViewLog {
  private readonly settings: Settings;
  private readonly subjects: Subjects;
  private readonly replicas: number;
  private readonly manager: Promise<JetStreamManager>;

  /** @param timeout The limit for each request, in milliseconds. */
  constructor(connection: NatsConnection, settings: Settings, timeout: number) {
    this.settings = settings;
    this.subjects = subjectsOf(settings.name);
    this.replicas = settings.replicas ?? (connection.info?.cluster === undefined ? 1 : 3);
    // The two client packages may depend on different minor versions of the core client, whose types then differ.
    this.manager = jetstreamManager(connection as never, { checkAPI: false, timeout });
  }

  /** Returns the last entry. @throws (rejects) if JetStream is unavailable, or the entry is invalid */
  async read(): Promise<LogEntry> {
    const { stream, views } = this.subjects;
    try {
      const { streams } = await this.manager;
      // nats-server 2.9.10 crashes if a message is requested from a stream that another process is just creating.
      if ((await streams.info(stream)).state.last_seq === 0) return EMPTY;
      const message = await streams.getMessage(stream, { last_by_subj: views });
      if (message === null) return EMPTY;
      return { position: message.seq, view: viewOf(decodeRecord(this.settings.name, message.data)) };
    } catch (error) {
      if (hasCode(error, JetStreamApiCodes.StreamNotFound)) return EMPTY;
      throw error;
    }
  }

  /** Appends a view if the log ends at `position`, and returns the last entry. */
  async append({ position, view }: LogEntry): Promise<LogEntry> {
    const { stream: name, views } = this.subjects;
    const manager = await this.manager;
    if (position === 0) {
      const config = { name, subjects: [views], max_msgs: VIEWS_KEPT, storage: StorageType.File };
      await manager.streams.add({ ...config, num_replicas: this.replicas }).catch(async (error) => {
        // Another process, or the operator, may have created it with other settings.
        await manager.streams.info(name).catch(() => Promise.reject(error));
      });
    }
    // nats-server 2.9 ignores an expected sequence of 0, so deduplication decides which process writes the first view.
    const condition = position === 0 ? { msgID: 'first' } : { expect: { lastSequence: position } };
    try {
      const ack = await manager.jetstream().publish(views, encodeRecord(this.settings.name, view), condition);
      if (!ack.duplicate) return { position: ack.seq, view: viewOf({ ...view }) };
    } catch (error) {
      if (!hasCode(error, JetStreamApiCodes.StreamWrongLastSequence)) throw error;
    }
    const last = await this.read();
    // Without this check, the caller would repeat the same append without a pause.
    if (last.position === position) throw new Error('JetStream rejected a view, although the log has not changed.');
    return last;
  }
}

const hasCode = (error: unknown, code: number): boolean => error instanceof JetStreamApiError && error.code === code;
