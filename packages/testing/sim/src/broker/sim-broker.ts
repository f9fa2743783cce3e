/**
 * A message broker in virtual time, in place of NATS. One tick is one millisecond. The shipped cluster code runs above
 * it, and it passes the same conformance suite as the NATS client with a real server.
 *
 * Like TCP, a connection loses nothing while it lasts. Messages are lost and reordered only around reconnects.
 */
import type { Broker } from '@troupe/actors';
import { DELAY } from '../choices/priority-chooser.ts';
import { countIn } from '../evidence.ts';
import { FaultAct } from '../world/acts.ts';
import type { World } from '../world/world.ts';
import { type BrokerFaults, drawBrokerFaults } from './broker-faults.ts';
import { Server } from './server.ts';
import { type ConnectionHost, SimConnection } from './sim-connection.ts';
import { type BrokerThread, type Route, Socket } from './socket.ts';

/** The broker as one incarnation of a thread sees it. */
export interface BrokerClient extends Broker {
  /** Closes the thread's connections. Call it when the thread has crashed or exited. */
  end(): void;
}

/** The upper bounds for the duration of a fault, in ticks. The last two exceed `peerTimeout` and `evictAfter`. */
const DURATIONS = [50, 1_000, 7_000, 15_000];
/** The most ticks by which the last messages of a broken connection are late. */
const LATE_TICKS_MAX = 3_000;

export class SimBroker {
  /** How often each kind of fault occurred. */
  readonly counts: Record<string, number> = {};
  private readonly world: World;
  private readonly faults: BrokerFaults;
  private readonly server: Server;
  private readonly routes = new Map<string, Route>();
  /** The sockets that may have data in flight. */
  private readonly sockets = new Set<Socket>();
  private ids = 0;
  private isFaultFree = false;

  /** @throws TROUPE_CORE_OPTIONS, TROUPE_OPTION_INVALID */
  constructor(world: World, faults: Partial<BrokerFaults> = {}) {
    this.world = world;
    this.faults = drawBrokerFaults(world, faults);
    const { maxPayload, maxConnections, jetStream } = this.faults;
    this.server = new Server({ maxPayload, hasStreams: jetStream }, maxConnections);
  }

  /** Returns the value of `Host.broker` for one incarnation of a thread. */
  client(thread: BrokerThread): BrokerClient {
    const { world, server } = this;
    const connections: SimConnection[] = [];
    const host: ConnectionHost = {
      server,
      now: () => world.now,
      after: (delay, label, run) => thread.plan(world.now + Math.ceil(delay), label, run),
      // A counter, because ids must differ even in a run whose choices are all 0.
      newId: (bytes) => (++this.ids).toString(16).padStart(2 * bytes, '0'),
      jitter: () => (this.ids++ % 5) / 4,
      openSocket: () => {
        const socket = new Socket(world, thread, this.routeOf(thread.process));
        this.sockets.add(socket);
        return socket;
      },
      closeSocket: (socket, isOrderly) => this.closeSocket(socket, isOrderly),
    };
    let hasEnded = false;
    return {
      newId: host.newId,
      connect: (options) => {
        // The continuations of a crashed thread may still run, and must have no effect.
        if (hasEnded) return new Promise(() => {});
        const connection = new SimConnection(host, options);
        connections.push(connection);
        return connection.open();
      },
      end: () => {
        hasEnded = true;
        for (const connection of connections.splice(0)) connection.end(false);
      },
    };
  }

  // --- faults of one process

  /** Blocks all traffic of a process. Its clients give up their connections when their pings go unanswered. */
  cut(process: string): void {
    countIn(this.counts, 'cut off from the broker');
    this.routeOf(process).isCut = true;
  }

  /** Ends a cut. */
  heal(process: string): void {
    this.routeOf(process).isCut = false;
    this.unblock(process);
  }

  /** Holds the messages for a process, as if it had stopped reading. Publishers see no error. */
  pause(process: string): void {
    if (this.openSockets(process).length > 0) countIn(this.counts, 'broker connections paused');
    this.routeOf(process).isPaused = true;
  }

  /** Ends a pause. The server may have dropped the process as a slow consumer, together with its messages. */
  resume(process: string): void {
    const route = this.routeOf(process);
    if (route.isPaused && this.chooseBreak(`${process} is a slow consumer`, 2) === 1) {
      const sockets = this.openSockets(process);
      if (sockets.length > 0) countIn(this.counts, 'slow consumer dropped');
      for (const socket of sockets) this.server.drop(socket, 'slow consumer');
    }
    route.isPaused = false;
    this.unblock(process);
  }

  /** Adds `ticks` to the latency of a process in each direction, and as much per 64 KiB. 0 restores full speed. */
  slow(process: string, ticks: number): void {
    if (ticks > 0) countIn(this.counts, 'slow link to the broker');
    this.routeOf(process).slowness = ticks;
  }

  /** Breaks the connections of a process, as a failover to another server does. Its clients reconnect. */
  disconnect(process: string): void {
    countIn(this.counts, 'broker connections broken');
    for (const socket of this.openSockets(process)) {
      socket.toClient.clear();
      socket.toClient.send(() => socket.onClosed('connection reset'));
      socket.toClient.close();
    }
  }

  // --- faults of the server

  /** Splits the servers. The given processes reach only each other, and not JetStream. An empty list ends the split. */
  partition(processes: readonly string[]): void {
    if (processes.length > 0) countIn(this.counts, 'broker partitioned');
    this.server.isolated = new Set(processes);
  }

  /** Kills the server. It keeps its streams. */
  stop(): void {
    countIn(this.counts, 'broker stopped');
    this.server.isRunning = false;
    for (const socket of this.server.sockets.keys()) this.server.drop(socket, 'connection reset');
  }

  start(): void {
    this.server.isRunning = true;
  }

  /** Sets whether JetStream responds. Other traffic is not affected. */
  setJetStream(isAvailable: boolean): void {
    if (!isAvailable) countIn(this.counts, 'JetStream unavailable');
    this.server.areStreamsAvailable = isAvailable;
  }

  /** Deletes all streams. */
  wipeJetStream(): void {
    countIn(this.counts, 'JetStream wiped');
    this.server.streams.clear();
  }

  /** Chooses one of this run's faults, or none. The fault ends by itself, within `ticksMax`. */
  injectFault(ticksMax: number = Number.POSITIVE_INFINITY): void {
    if (this.isFaultFree) return;
    const { world, faults, routes } = this;
    const endLater = (text: string, end: () => void): void => {
      const most = Math.min(ticksMax, DURATIONS[world.choose('broker fault scale', DURATIONS.length)] as number);
      world.at(world.now + 1 + world.choose('broker fault duration', most), new FaultAct(text, undefined, end));
    };
    const kinds: (() => void)[] = [];
    const add = (text: string, begin: () => void): void =>
      void kinds.push(() => world.at(world.now, new FaultAct(text, undefined, () => this.isFaultFree || begin())));
    if (faults.disconnects)
      for (const process of routes.keys()) add(`the connections of ${process} break`, () => this.disconnect(process));
    if (faults.restarts)
      add('the broker stops', () => {
        this.stop();
        endLater('the broker starts', () => this.start());
      });
    if (faults.jetStreamOutages)
      add('JetStream becomes unavailable', () => {
        this.setJetStream(false);
        endLater('JetStream is available again', () => this.setJetStream(true));
      });
    if (faults.jetStreamWipes) add('JetStream loses its data', () => this.wipeJetStream());
    if (kinds.length > 0) kinds[world.choose('broker fault', 1 + kinds.length) - 1]?.();
  }

  /** Starts the fault-free phase, and ends all faults. */
  calm(): void {
    this.isFaultFree = true;
    this.start();
    this.setJetStream(true);
    this.partition([]);
    for (const process of this.routes.keys()) {
      this.heal(process);
      this.resume(process);
      this.slow(process, 0);
    }
  }

  private routeOf(process: string): Route {
    let route = this.routes.get(process);
    if (route === undefined) {
      const { delayMax } = this.faults;
      const label = `${DELAY}${process}→broker`;
      const delay = (): number => (delayMax === 0 || this.isFaultFree ? 0 : this.world.choose(label, delayMax + 1));
      route = { isCut: false, isPaused: false, slowness: 0, delay };
      this.routes.set(process, route);
    }
    return route;
  }

  private openSockets(process: string): Socket[] {
    return [...this.server.sockets.keys()].filter((socket) => socket.process === process);
  }

  private unblock(process: string): void {
    for (const socket of this.sockets) {
      if (socket.process !== process) continue;
      socket.toServer.resume();
      socket.toClient.resume();
    }
  }

  /** The server keeps the socket's subscriptions until the close reaches it. */
  private closeSocket(socket: Socket, isOrderly: boolean): void {
    const { toServer, toClient, process } = socket;
    toClient.clear();
    toClient.close();
    if (toServer.isClosed) return void this.sockets.delete(socket);
    const fate = isOrderly ? 0 : this.chooseBreak(`the last messages of ${process}`, 3);
    if (fate === 1) toServer.clear();
    toServer.send(() => {
      this.server.sockets.delete(socket);
      this.sockets.delete(socket);
    });
    toServer.close();
    if (fate === 2) toServer.postpone(1 + this.world.choose(`the lateness of ${process}`, LATE_TICKS_MAX));
    if (fate !== 0) countIn(this.counts, fate === 1 ? 'last messages lost' : 'last messages late');
  }

  private chooseBreak(label: string, n: number): number {
    return this.faults.disconnects && !this.isFaultFree ? this.world.choose(label, n) : 0;
  }
}
