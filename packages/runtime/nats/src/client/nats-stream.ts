/**
 * A stream in JetStream.
 *
 * It uses only operations that are atomic on nats-server 2.9: appends at an expected stream sequence, and reads from the
 * stream's leader. Key-value updates and direct reads are not.
 */

import type { StreamConfig } from '@nats-io/jetstream';
import type { NatsConnection } from '@nats-io/transport-node';
import type { BrokerStream, BrokerStreamOptions } from '@troupe/actors';

/** The server's code for an account that accepts only streams with `max_bytes`. */
const MAX_BYTES_REQUIRED = 10_113;
/** The codes for an append at the wrong position. Newer servers use the second while another append is in flight. */
const WRITE_CONFLICTS = [10_071, 10_164];
/** The code for several replicas on a server that is not in a cluster. */
const REPLICAS_NOT_SUPPORTED = 10_074;
const STREAM_NOT_FOUND = 10_059;
/** The size to request from such an account, which reserves it. It holds several of the largest messages. */
const BYTES_MAX = 4 * 1024 * 1024;

type Config = Partial<StreamConfig> & Pick<StreamConfig, 'name' | 'num_replicas'>;

export class NatsStream implements BrokerStream {
  private readonly connection: NatsConnection;
  private readonly options: BrokerStreamOptions;
  private readonly replicas: number;
  private client: ReturnType<typeof openClient> | undefined = undefined;

  constructor(connection: NatsConnection, options: BrokerStreamOptions, isClustered: boolean) {
    this.connection = connection;
    this.options = options;
    this.replicas = options.replicas ?? (isClustered ? 3 : 1);
  }

  async last(): ReturnType<BrokerStream['last']> {
    const { name, subject } = this.options;
    const { manager, hasCode } = await this.open();
    try {
      // nats-server 2.9.10 crashes if a message is requested from a stream that another process is just creating.
      if ((await manager.streams.info(name)).state.last_seq === 0) return undefined;
      const message = await manager.streams.getMessage(name, { last_by_subj: subject });
      return message === null ? undefined : { position: message.seq, data: message.data };
    } catch (error) {
      if (hasCode(error, STREAM_NOT_FOUND)) return undefined;
      throw error;
    }
  }

  async append(position: number, data: Uint8Array): Promise<number | undefined> {
    const { name, subject, entriesMax } = this.options;
    const { manager, hasCode, storage } = await this.open();
    if (position === 0) {
      const config = { name, subjects: [subject], max_msgs: entriesMax, storage, num_replicas: this.replicas };
      await this.create(config).catch(async (error) => {
        // Another process, or the operator, may have created it with other settings.
        await manager.streams.info(name).catch(() => Promise.reject(error));
      });
    }
    // nats-server 2.9 ignores an expected sequence of 0, so deduplication decides which process writes the first entry.
    const condition = position === 0 ? { msgID: 'first' } : { expect: { lastSequence: position } };
    try {
      const ack = await manager.jetstream().publish(subject, data, condition);
      return ack.duplicate ? undefined : ack.seq;
    } catch (error) {
      if (WRITE_CONFLICTS.some((code) => hasCode(error, code))) return undefined;
      throw error;
    }
  }

  /** Adapts the configuration to what the server requires. */
  private async create(config: Config): Promise<unknown> {
    const { manager } = await this.open();
    return await manager.streams.add(config).catch((error) => {
      if (error?.code === MAX_BYTES_REQUIRED && config.max_bytes === undefined)
        return this.create({ ...config, max_bytes: BYTES_MAX });
      // A leaf node reports a cluster name, even if its hub is a single server.
      if (error?.code === REPLICAS_NOT_SUPPORTED && this.options.replicas === undefined && config.num_replicas > 1)
        return this.create({ ...config, num_replicas: 1 });
      throw error;
    });
  }

  private open(): ReturnType<typeof openClient> {
    return (this.client ??= openClient(this.connection, this.options));
  }
}

async function openClient(connection: NatsConnection, { timeout, domain }: BrokerStreamOptions) {
  const library = await import('./jetstream-library.ts');
  return {
    // The two client packages may depend on different minor versions of the core client, whose types then differ.
    manager: await library.jetstreamManager(connection as never, {
      checkAPI: false,
      timeout,
      ...(domain && { domain }),
    }),
    storage: library.StorageType.File,
    hasCode: (error: unknown, code: number): boolean =>
      error instanceof library.JetStreamApiError && error.code === code,
  };
}
