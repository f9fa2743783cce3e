/** The Node.js side of one simulated thread: its callbacks, its open handles and its random numbers. */
import { AsyncResource } from 'node:async_hooks';
import { type Cipheriv, createCipheriv, hash } from 'node:crypto';
import type { PlannedEvent } from '../actors/nodes/cluster.ts';
import type { SimHost } from '../actors/nodes/sim-host.ts';
import type { Incarnation } from '../processes/incarnation.ts';

/** After this many immediates, the next waits for a tick. A polling loop would otherwise stall virtual time. */
const IMMEDIATES_PER_TICK = 100;

/** A timer, socket, server or job. It keeps its process alive while it is referenced. */
export interface Handle {
  hasRef(): boolean;
}

/** Runs a callback of the application on its thread, in a captured async context. */
export type Invoker = (callback: () => void) => void;

export class SimThread {
  readonly host: SimHost;
  /** Undefined for the scenario and the outside services. */
  readonly process: Incarnation | undefined;
  /** The host name. */
  readonly machine: string;
  /** Unique within the run. */
  readonly id: string;
  private readonly seed: () => number;
  private readonly generators = new Map<string, Cipheriv>();
  private immediates = { at: 0, count: 0 };

  constructor(host: SimHost, seed: () => number) {
    this.host = host;
    this.process = host.cluster.options.process as Incarnation | undefined;
    this.machine = this.process?.name ?? host.name;
    this.id = `${host.label} ${this.process?.number} ${this.process?.threads.indexOf(host)}`;
    this.seed = seed;
  }

  /** The milliseconds since the process started, on its monotonic clock. */
  get uptime(): number {
    return this.process === undefined ? this.host.world.now : this.host.clock.now() - this.process.startedAt;
  }

  /** Captures the current async context. */
  invoker(): Invoker {
    const context = new AsyncResource('Troupe', { requireManualDestroy: true });
    return (callback) => {
      // Promise hooks miss a callback that only resolves one promise with another.
      this.host.cluster.loop.disturb();
      context.runInAsyncScope(this.catching, this, callback);
    };
  }

  /** Runs a callback, and treats its error as an uncaught exception of this thread. */
  catching(callback: () => void): void {
    const { host, process } = this;
    try {
      try {
        callback();
      } catch (error) {
        const isMain = host.isAlive && process?.main === host;
        if (!isMain || !process.events.emit('uncaughtException', error, 'uncaughtException')) throw error;
        process.reportError(error);
      }
    } catch (error) {
      if (host.isAlive) host.cluster.onThrown(host, error);
    }
  }

  /** Schedules an event after `delay` milliseconds on this thread's clock. */
  plan(delay: number, label: string, run: () => void): PlannedEvent {
    const { host } = this;
    return host.cluster.plan(host, host.whenShows(host.clock.now() + delay), label, run);
  }

  /** Runs a callback after `delay` milliseconds, and keeps the process alive until then. */
  complete(delay: number, label: string, callback: () => void): void {
    const invoke = this.invoker();
    const release = this.hold({ hasRef: () => true });
    this.plan(delay, label, () => {
      release();
      invoke(callback);
    });
  }

  /** Returns the delay of the next immediate. */
  immediateDelay(): number {
    const { now } = this.host.world;
    if (this.immediates.at !== now) this.immediates = { at: now, count: 0 };
    return ++this.immediates.count > IMMEDIATES_PER_TICK ? 1 : 0;
  }

  /** Registers an open handle. Returns the function that removes it. */
  hold(handle: Handle): () => void {
    // The seed is drawn early, so that its place among the choices does not depend on a library's cache of random bytes.
    this.seed();
    const handles = this.process?.main === this.host ? (this.process.handles ??= new Set()) : undefined;
    handles?.add(handle);
    return () => void handles?.delete(handle);
  }

  /** Returns seeded bytes. Each API has its own sequence, so a library that caches bytes does not shift the others. */
  randomBytes(api: string, size: number): Buffer {
    let generator = this.generators.get(api);
    if (generator === undefined) {
      const key = hash('sha256', `${this.seed()} ${this.id} ${api}`, 'buffer');
      this.generators.set(api, (generator = createCipheriv('aes-256-ctr', key, Buffer.alloc(16))));
    }
    return generator.update(Buffer.alloc(size));
  }
}
