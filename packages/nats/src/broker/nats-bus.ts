/** Carries a node's packets over core NATS, with one subject per node. */

import type { NatsConnection } from '@nats-io/transport-node';
import type { Kernel, Logger } from '@troupe/actors';
import type { Bus } from '../node/cluster-node.ts';
import type { Settings } from '../options.ts';
import { openConnection } from './connection.ts';
import { type Subjects, subjectsOf } from './subjects.ts';

/** The delay before a worker node tries to connect again, in milliseconds. */
const RETRY = 500;

export class NatsBus implements Bus {
  private readonly settings: Settings;
  private readonly subjects: Subjects;
  private connection: NatsConnection | undefined;
  private kernel!: Kernel;

  /** Without a connection, the bus opens its own, and drops packets until then. */
  constructor(settings: Settings, connection?: NatsConnection) {
    this.settings = settings;
    this.subjects = subjectsOf(settings.name);
    this.connection = connection;
  }

  listen(kernel: Kernel, id: string, receive: (packet: Uint8Array) => void): void {
    this.kernel = kernel;
    const subscribe = (connection: NatsConnection): void => {
      this.connection = connection;
      connection.subscribe(this.subjects.node(id), { callback: (error, { data }) => void (error ?? receive(data)) });
      void logStatus(connection, kernel.host.log);
    };
    if (this.connection !== undefined) subscribe(this.connection);
    else void this.connect(subscribe);
  }

  publish(to: string, packet: Uint8Array): void {
    try {
      this.connection?.publish(this.subjects.node(to), packet);
    } catch (error) {
      // The server may have a lower max_payload than the one that this process first connected to.
      if (!this.connection?.isClosed()) this.kernel.refusals.add('an outbound packet', { err: error });
    }
  }

  /** A worker's connection closes with its thread. */
  private async connect(onOpen: (connection: NatsConnection) => void): Promise<void> {
    const { kernel, settings } = this;
    for (let attempt = 0; !kernel.nodes.isClosed; attempt++) {
      try {
        return onOpen(await openConnection(settings, `${settings.name}/${settings.process}/${kernel.name}`));
      } catch (error) {
        if (attempt === 0) kernel.host.log.warn({ err: error }, 'a node cannot connect to NATS, and will retry');
        await new Promise((resolve) => setTimeout(resolve, RETRY));
      }
    }
  }
}

async function logStatus(connection: NatsConnection, log: Logger): Promise<void> {
  let lastError = '';
  for await (const status of connection.status()) {
    if (status.type === 'disconnect') log.warn({ server: status.server }, 'lost the connection to NATS');
    else if (status.type === 'reconnect') log.info({ server: status.server }, 'reconnected to NATS');
    else if (status.type === 'error' && status.error.message !== lastError) {
      lastError = status.error.message;
      log.error({ reason: lastError }, 'NATS reported an error');
    }
  }
}
