/** Carries a node's packets through the broker, with one subject per node. */

import type { Broker, BrokerConnection, Kernel, Logger, NodeNetwork } from '@troupe/actors';
import { connectOptionsOf } from '../broker/connect-options.ts';
import { type Subjects, subjectsOf } from '../broker/subjects.ts';
import type { Settings } from '../settings.ts';
import { monitorConnection } from './broker-health.ts';
import { type Bus, type BusState, ClusterNode, type NodeSetup } from './cluster-node.ts';
import { ClusterTimers } from './cluster-timers.ts';
import { fitSegmentSize } from './segment-size.ts';
import { sharesConnection, useMainConnection } from './shared-bus.ts';

/** The delay before a worker node tries to connect again, in milliseconds. */
const RETRY = 500;

/** Creates a worker thread's side of the cluster. In a simulation, the host's broker replaces `broker`. */
export function workerNode(setup: NodeSetup, life: number, broker: Broker): NodeNetwork {
  return new ClusterNode(setup, life, new BrokerBus(setup, broker));
}

export class BrokerBus implements Bus {
  state: BusState = 'connecting';
  private readonly settings: Settings;
  private readonly segmentBytes: Int32Array;
  private readonly broker: Broker;
  private readonly subjects: Subjects;
  private connection: BrokerConnection | undefined;
  private publishOnMain: Bus['publish'] | undefined = undefined;
  private kernel!: Kernel;

  /** Without a connection, the bus opens its own, and drops packets until then. */
  constructor({ settings, segmentBytes }: NodeSetup, broker: Broker, connection?: BrokerConnection) {
    this.broker = broker;
    this.settings = settings;
    this.segmentBytes = segmentBytes;
    this.subjects = subjectsOf(settings.name);
    this.connection = connection;
  }

  listen(kernel: Kernel, id: string, receive: (packet: Uint8Array) => void): void {
    this.kernel = kernel;
    if (sharesConnection(this.settings, kernel.index)) {
      this.publishOnMain = useMainConnection(kernel, receive);
      this.state = 'connected';
      return;
    }
    monitorConnection(kernel, this.settings.broker.name, () =>
      this.state === 'connected' ? this.connection : undefined,
    );
    const subscribe = (connection: BrokerConnection): void => {
      this.connection = connection;
      this.state = 'connected';
      fitSegmentSize(this.segmentBytes, connection.info);
      connection.onStatus(({ type }) => {
        if (type === 'reconnect') fitSegmentSize(this.segmentBytes, connection.info);
        if (type !== 'error') this.state = type === 'reconnect' ? 'connected' : 'connecting';
      });
      connection.subscribe(this.subjects.node(id), receive);
      logStatus(connection, this.settings.broker.name, kernel.host.log);
    };
    if (this.connection !== undefined) subscribe(this.connection);
    else this.connect(subscribe, true);
  }

  publish(to: string, packet: Uint8Array): void {
    try {
      this.publishOnMain?.(to, packet);
      this.connection?.publish(this.subjects.node(to), packet);
    } catch (error) {
      // The segment may have been cut for a server with a higher max_payload.
      this.kernel.refusals.add('an outbound packet', { err: error });
    }
  }

  /** A worker's connection closes with its thread. */
  private connect(onOpen: (connection: BrokerConnection) => void, isFirstAttempt: boolean): void {
    const { kernel, settings } = this;
    const broker = kernel.host.broker ?? this.broker;
    broker
      .connect(connectOptionsOf(settings, `${settings.process}/${kernel.name}`))
      .then(onOpen)
      .catch((error) => {
        this.state = 'failed';
        if (isFirstAttempt)
          kernel.host.log.warn({ err: error }, `a node cannot connect to ${settings.broker.name}, and will retry`);
        kernel.use(ClusterTimers).after(RETRY, () => this.connect(onOpen, false));
      });
  }
}

function logStatus(connection: BrokerConnection, broker: string, log: Logger): void {
  let lastError = '';
  connection.onStatus((status) => {
    if (status.type === 'error') {
      if (status.reason !== lastError) log.error({ reason: status.reason }, `${broker} reported an error`);
      lastError = status.reason;
    } else if (status.type === 'disconnect') log.warn({ server: status.server }, `lost the connection to ${broker}`);
    else log.info({ server: status.server }, `reconnected to ${broker}`);
  });
}
