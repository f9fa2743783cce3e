/** The main node's side of the cluster: it joins and leaves, informs the workers, and implements `system.cluster`. */

import { hostname } from 'node:os';
import type * as actors from '@troupe/actors';
import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import { listening, mustBeFunction, mustBeRef, subscription } from '@troupe/actors/host';
import { notify } from '@troupe/actors/internal';
import { connectOptionsOf } from '../broker/connect-options.ts';
import { encodeRecord } from '../broker/records.ts';
import { subjectsOf } from '../broker/subjects.ts';
import { clusterError } from '../errors.ts';
import { type Allowed, readDefinitions } from '../node/allow-list.ts';
import { BrokerBus, workerNode } from '../node/broker-bus.ts';
import { monitorView } from '../node/broker-health.ts';
import { ClusterNode, type LocalMessage, type NodeSetup, type UnflushedLink } from '../node/cluster-node.ts';
import { ClusterTimers } from '../node/cluster-timers.ts';
import { LEFT } from '../node/link.ts';
import { createNodeTableMemory } from '../node/node-table.ts';
import { createSegmentSize } from '../node/segment-size.ts';
import { shareConnection } from '../node/shared-bus.ts';
import type { Settings } from '../settings.ts';
import { groupsOf } from '../status.ts';
import { Directory } from './directory.ts';
import { BrokerFailureDetector } from './failure-detector.ts';
import { MembershipDriver } from './membership-driver.ts';

/** How long a process with the same name may take to answer before it counts as dead, in milliseconds. */
const NAME_TIMEOUT = 2_000;
/** How long a process that stops waits for its last messages to be acknowledged, in milliseconds. */
const FLUSH_TIMEOUT = 1_000;
/** The size of the node table in a simulation, which starts thousands of short-lived processes. */
const SIMULATED_NODES_MAX = 4_096;
const ENDED = { unresponsive: undefined, left: LEFT, replaced: 'its process was restarted' } as const;

/** A real broker, and the URL of the `NetworkModule` that connects a worker thread to it. */
interface Adapter {
  readonly broker: actors.Broker;
  readonly workerModule: string;
}

/** Returns the `cluster` option for a broker. @param workerModule The URL of the broker's `NetworkModule`. */
export function clusterOption(settings: Settings, broker: actors.Broker, workerModule: string): actors.ClusterOption {
  // The settings stay in this closure, so logging the options of `createSystem` does not reveal credentials.
  return { connect: (...args) => connectMain(settings, { broker, workerModule }, ...args) };
}

/**
 * Connects to the broker and claims the process name.
 *
 * @param simulated The broker of a simulated process, which replaces the real one.
 * @throws (rejects) TROUPE_CLUSTER_UNREACHABLE, TROUPE_CLUSTER_AUTH, TROUPE_CLUSTER_NAME_TAKEN
 */
async function connectMain(
  given: Settings,
  adapter: Adapter,
  definitions: actors.ClusterDefinitions | undefined,
  load: actors.Host['load'],
  simulated?: actors.Broker,
): Promise<actors.ClusterConnection> {
  const { allowed, topics } = await readDefinitions(definitions, load);
  const broker = simulated ?? adapter.broker;
  const newName = (): string =>
    `${
      simulated
        ? 'process'
        : hostname()
            .replace(/[^\w-].*/, '')
            .slice(0, 47)
    }-${broker.newId(8)}`;
  const settings = { ...given, process: given.process || newName() };
  const connection = await broker.connect(connectOptionsOf(settings, `${settings.process}/main`));
  try {
    await claimName(connection, settings);
  } catch (error) {
    await connection.close();
    throw error;
  }
  const self = { process: settings.process, incarnation: broker.newId(8), secret: broker.newId(32) };
  const table = createNodeTableMemory(simulated && SIMULATED_NODES_MAX);
  const featureLevel = new Int32Array(new SharedArrayBuffer(4));
  const segmentBytes = createSegmentSize();
  const listed = { allowed: allowed.entries, topics: [...topics] };
  return new MainNetwork(adapter, connection, {
    settings,
    self,
    table,
    featureLevel,
    segmentBytes,
    ...listed,
    peers: [],
  });
}

/** The server reports immediately if no process has the name, so a restart does not wait for an eviction. */
async function claimName(connection: actors.BrokerConnection, settings: Settings): Promise<void> {
  const subject = subjectsOf(settings.name).name(settings.process);
  connection.serve(subject, (reply) => reply(new Uint8Array()));
  if ((await connection.request(subject, NAME_TIMEOUT, 1)).length > 0) throw nameTaken(settings);
}

function nameTaken({ name, process }: Settings): Error {
  return clusterError(
    'TROUPE_CLUSTER_NAME_TAKEN',
    `Another process of cluster '${name}' is running as '${process}'. Give each process its own name.`,
    { cluster: name, process },
  );
}

class MainNetwork implements actors.ClusterConnection {
  private readonly adapter: Adapter;
  private readonly connection: actors.BrokerConnection;
  private readonly setup: NodeSetup;
  private readonly node: ClusterNode;
  private readonly watchers = new Set<(view: actors.ClusterView) => void>();
  private readonly groups = new Set<actors.GroupAnnouncement>();
  private kernel!: actors.Kernel;
  private directory!: Directory;
  private detector!: BrokerFailureDetector;
  private timers!: ClusterTimers;
  private membership: MembershipDriver | undefined = undefined;
  /** The last answer of each local node during a flush. */
  private readonly unflushed = new Map<number, readonly UnflushedLink[]>();

  constructor(adapter: Adapter, connection: actors.BrokerConnection, setup: NodeSetup) {
    this.connection = connection;
    this.adapter = adapter;
    this.setup = setup;
    this.node = new ClusterNode(setup, 1, new BrokerBus(setup, adapter.broker, connection));
    this.node.onAllow = (entry) => this.allow(entry);
  }

  over(transport: actors.Transport): actors.Transport {
    return this.node.over(transport);
  }

  attach(kernel: actors.Kernel): void {
    this.kernel = kernel;
    this.timers = kernel.use(ClusterTimers);
    this.node.attach(kernel);
    shareConnection(kernel, this.connection, this.node.bus, this.setup);
    if (this.node.snapshots) this.node.snapshots.members = () => this.membership?.state.view.members ?? [];
    this.directory = new Directory(kernel, this.node, new Set(this.setup.topics));
    this.detector = new BrokerFailureDetector(kernel, this.node, this.connection, this.setup.settings, (absent) =>
      this.membership?.announce({ absent }),
    );
    /** The last incarnation of each worker that has been removed or has stopped permanently. */
    const lastLives = new Map<number, number>();
    kernel.events.listen({
      onNodeUp: (index) => {
        if (kernel.nodes.isRemote(index)) return;
        // A worker misses the changes made while it starts.
        this.node.channel.send(index, this.syncMessage());
        // Peers may still have a session with the former worker of this name, which would lose their first messages.
        if (lastLives.has(index)) this.membership?.announce({ exited: [index, lastLives.get(index)] });
        lastLives.delete(index);
      },
      onNodeDown: (index, isFinal) => {
        if (kernel.nodes.isRemote(index)) return;
        if (isFinal) lastLives.set(index, kernel.nodes.life(index));
        // An announcement could overtake the last replies of a worker that is removed.
        if (kernel.nodes.wasRemoved(index)) return;
        // Otherwise peers would keep calling the thread, and would repeat the call that ended it on other processes.
        this.membership?.announce({ exited: [index, kernel.nodes.life(index)] });
      },
    });
  }

  workerSetup(): actors.NetworkSetup {
    return { module: this.adapter.workerModule, data: this.currentSetup() };
  }

  workerInThread(life: number): actors.NodeNetwork {
    return workerNode(this.currentSetup(), life, this.adapter.broker);
  }

  around(host: actors.SystemHost): actors.SystemHost {
    return {
      ...host,
      cluster: this.cluster(),
      flush: (timeout) => this.flush(timeout),
      unsentTells: () => [...this.unflushed.values()].flat().filter(([, tells]) => tells > 0),
      close: async () => {
        await this.flush(FLUSH_TIMEOUT);
        await this.membership?.leave();
        await host.close();
        await this.abort();
      },
    };
  }

  async join(): Promise<void> {
    const { kernel, connection } = this;
    const { settings, self } = this.setup;
    const member = { process: self.process, incarnation: self.incarnation, version: settings.version };
    const membership = new MembershipDriver(
      kernel,
      connection,
      settings,
      { ...member, nodes: [...kernel.nodes.all] },
      {
        view: (view) => {
          for (const watcher of listening(this.watchers)) watcher(view);
        },
        peerUp: (incarnation, process) => {
          const main = this.node.table.add({ id: `${incarnation}.0`, process, name: 'main' });
          this.tellAll({ op: 'cluster-peer', incarnation, isUp: true });
          this.directory.addPeer(main);
        },
        onPeerHeartbeat: (heartbeat, record) => {
          this.detector.onHeartbeat(heartbeat, record);
          this.node.onHeartbeat(heartbeat.incarnation);
          this.onThreadExit(heartbeat.incarnation, record['exited']);
        },
        onFeatureLevel: (level) => this.setFeatureLevel(level),
        peerDown: (incarnation, reason) => {
          if (reason !== 'unresponsive') this.detector.processes.remove(incarnation);
          this.directory.removePeer(this.node.table.indexOf(`${incarnation}.0`) as number);
          this.tellAll({ op: 'cluster-peer', incarnation, isUp: false, ended: ENDED[reason] });
        },
        ended: (reason) => {
          if (reason === 'replaced' && kernel.root.cell)
            kernel.lifecycle.failed(kernel.root.cell, nameTaken(settings), 'cluster');
        },
      },
    );
    this.membership = membership;
    monitorView(kernel, settings.broker.viewStore, () => membership.state.phase === 'joined');
    const nodesUp = (): string[] => [kernel.index, ...kernel.nodes.othersUp()].map((index) => kernel.nodeName(index));
    const report = async (): Promise<Uint8Array> =>
      encodeRecord(settings.name, {
        ...member,
        nodes: nodesUp(),
        ...(await groupsOf(kernel, self.process, this.groups)),
      });
    // A report that fails is missing from the status, which shows the process as unresponsive.
    connection.serve(subjectsOf(settings.name).status, (reply) => {
      report()
        .then(reply)
        .catch(() => {});
    });
    await membership.join();
  }

  async abort(): Promise<void> {
    // A system that fails to start may have no kernel yet, or never close it.
    this.timers?.close();
    // Wait for the last heartbeat to reach the server, unless the server is unreachable.
    await this.connection.flush(FLUSH_TIMEOUT);
    await this.connection.close();
  }

  private cluster(): actors.Cluster {
    const { kernel, node, watchers, groups } = this;
    const currentView = (): actors.ClusterView => this.membership?.state.view ?? { number: 0, members: [] };
    return {
      name: this.setup.settings.name,
      process: node.process,
      role: this.setup.settings.role,
      detector: this.detector,
      get view() {
        return currentView();
      },
      watch(listener, options) {
        mustBeFunction('the listener', listener);
        const watcher = kernel.current.outside((view: actors.ClusterView) => {
          notify(kernel.host.log, 'a watcher of the cluster threw', listener, view);
        });
        return subscription(() => {
          watchers.add(watcher);
          watcher(currentView());
          return () => watchers.delete(watcher);
        }, options);
      },
      processOf: (ref) => node.processOf(mustBeRef(ref, kernel).nodeIndex),
      allow: (definition, name) => node.allow(definition, name),
      announce(group) {
        mustHaveOnly('a group', group, ['protocol', 'name', 'member', 'status']);
        for (const field of ['protocol', 'name'] as const)
          if (typeof group[field] !== 'string') throw optionInvalid(field, 'a string', group[field]);
        if (group.status !== undefined) mustBeFunction('status', group.status);
        const own = { ...group };
        groups.add(own);
        return subscription(() => () => groups.delete(own), undefined);
      },
    };
  }

  private async allow(entry: Allowed): Promise<void> {
    const { node, kernel } = this;
    const isNew = node.allowed.byKey(entry.key) === undefined;
    node.allowed.add(entry);
    // A worker that exits before it replies gets the list when it restarts.
    const sync = (index: number): Promise<unknown> => node.channel.call(index, this.syncMessage()).catch(() => {});
    await Promise.all(kernel.nodes.othersUp().map(sync));
    if (isNew) this.directory.onListed(entry.key);
  }

  private setFeatureLevel(featureLevel: number): void {
    if (Atomics.exchange(this.setup.featureLevel, 0, featureLevel) <= featureLevel) return;
    this.kernel.host.log.warn(
      { featureLevel },
      'a process with an earlier release of Troupe has joined, and cannot read data that is stored in newer formats',
    );
  }

  private currentSetup(): NodeSetup {
    const { allowed, peers } = this.syncMessage();
    return { ...this.setup, allowed, peers };
  }

  private syncMessage(): Extract<LocalMessage, { op: 'cluster-sync' }> {
    return { op: 'cluster-sync', allowed: this.node.allowed.entries, peers: [...this.node.peers] };
  }

  private onThreadExit(incarnation: string, exited: unknown): void {
    if (!Array.isArray(exited) || exited.length !== 2 || !exited.every(Number.isSafeInteger)) return;
    const message = { op: 'cluster-exit', id: `${incarnation}.${exited[0]}`, life: exited[1] as number } as const;
    for (const index of this.kernel.nodes.othersUp()) this.node.channel.send(index, message);
    this.node.onThreadExit(message.id, message.life);
  }

  private tellAll(message: Extract<LocalMessage, { op: 'cluster-peer' }>): void {
    for (const index of this.kernel.nodes.othersUp()) this.node.channel.send(index, message);
    this.node.setPeer(message.incarnation, message.isUp, message.ended);
  }

  /** Resolves with whether other processes acknowledged all frames from this one within the time. */
  private async flush(timeout: number): Promise<boolean> {
    const { kernel, node } = this;
    const flushed = new Set<number>();
    const asked = new Set<number>();
    const isFlushed = (index: number): boolean => {
      // Do not await the reply, because a worker may hang.
      if (!asked.has(index)) {
        asked.add(index);
        const onReply = (links: readonly UnflushedLink[]): void => {
          this.unflushed.set(index, links);
          if (links.length === 0) flushed.add(index);
          else asked.delete(index);
        };
        const reply = node.channel.call(index, { op: 'cluster-flushed' }) as Promise<UnflushedLink[]>;
        reply.then(onReply, () => onReply([]));
      }
      return flushed.has(index);
    };
    const areAllFlushed = (): boolean => [kernel.index, ...kernel.nodes.othersUp()].map(isFlushed).every(Boolean);
    return await this.timers.pollUntil(areAllFlushed, timeout);
  }
}
