/**
 * A simulated TCP connection between a thread and the broker's server. Each direction is a queue, so data arrives in
 * order and without gaps until the socket closes. A message is the function that runs when it arrives.
 */
import { InternalAct } from '../world/acts.ts';
import type { World } from '../world/world.ts';

/** One incarnation of a thread that uses the broker. */
export interface BrokerThread {
  /** The name of its process. */
  readonly process: string;
  /** Schedules an event on the thread. The event waits while the thread is paused, and is dropped if it has exited. */
  plan(at: number, label: string, run: () => void): void;
}

/** The state of the network between one process and the server. */
export interface Route {
  /** Whether data waits in both directions. */
  isCut: boolean;
  /** Whether data for the process waits. */
  isPaused: boolean;
  /** The extra ticks for each write, and for each `SLOW_BYTES` in it. */
  slowness: number;
  /** Chooses the extra ticks that a write to the server takes. */
  delay(): number;
}

const SLOW_BYTES = 64 * 1024;

/** The messages that were sent in one tick. They travel together. */
interface Write {
  readonly sentAt: number;
  readonly messages: (() => void)[];
  at: number;
}

export class Socket {
  readonly process: string;
  readonly toServer: Pipe;
  readonly toClient: Pipe;
  /** The client's reaction when the server closes the socket. */
  onClosed: (reason: string) => void = () => {};
  /** The client's receiver for messages. */
  onMessage: (subject: string, data: Uint8Array, replyTo: string | undefined) => void = () => {};

  constructor(world: World, thread: BrokerThread, route: Route) {
    this.process = thread.process;
    this.toServer = new Pipe(world, route, {
      plan: (at, run) => world.at(at, new InternalAct('the broker reads', undefined, run)),
      isBlocked: () => route.isCut,
      delay: () => route.delay(),
    });
    this.toClient = new Pipe(world, route, {
      plan: (at, run) => thread.plan(at, 'broker', run),
      isBlocked: () => route.isCut || route.isPaused,
      delay: () => 0,
    });
  }
}

interface Direction {
  plan(at: number, run: () => void): void;
  isBlocked(): boolean;
  delay(): number;
}

class Pipe {
  private readonly world: World;
  private readonly route: Route;
  private readonly direction: Direction;
  private readonly writes: Write[] = [];
  /** The time at which a slow link has transmitted everything written so far. */
  private idleAt = 0;
  isClosed = false;

  constructor(world: World, route: Route, direction: Direction) {
    this.world = world;
    this.route = route;
    this.direction = direction;
  }

  send(message: () => void, bytes = 0): void {
    if (this.isClosed) return;
    const { now } = this.world;
    const { slowness } = this.route;
    const last = this.writes.at(-1);
    if (last?.sentAt === now && slowness === 0) return void last.messages.push(message);
    this.idleAt = slowness === 0 ? now : Math.max(this.idleAt, now) + (bytes * slowness) / SLOW_BYTES;
    const at = Math.max(last?.at ?? 0, Math.floor(this.idleAt) + 1 + slowness + this.direction.delay());
    this.writes.push({ sentAt: now, messages: [message], at });
    this.direction.plan(at, this.arrive);
  }

  /** Delivers the data that waited while the pipe was blocked. */
  resume(): void {
    if (this.writes.length > 0) this.direction.plan(this.world.now + 1, this.arrive);
  }

  /** Delays the data in flight, and therefore all later data. */
  postpone(ticks: number): void {
    for (const write of this.writes) {
      write.at = Math.max(write.at, this.world.now) + ticks;
      this.direction.plan(write.at, this.arrive);
    }
  }

  /** Loses the data in flight. */
  clear(): void {
    this.writes.length = 0;
  }

  /** Drops everything that is sent from now on. */
  close(): void {
    this.isClosed = true;
  }

  private readonly arrive = (): void => {
    const { writes, direction, world } = this;
    // A message may clear the pipe, so each one is taken from it just before it runs.
    for (let first = writes[0]; first !== undefined && first.at <= world.now; first = writes[0]) {
      if (direction.isBlocked()) return;
      const message = first.messages.shift() as () => void;
      if (first.messages.length === 0) writes.shift();
      message();
    }
  };
}
