/**
 * One incarnation of a simulated process, from the call of `main` to the exit. It has a main thread, and a group of
 * simulated nodes for each system that it creates. After the exit, none of its events runs.
 */
import type { AsyncLocalStorage } from 'node:async_hooks';
import { EventEmitter } from 'node:events';
import { existsSync } from 'node:fs';
import { type Cell, type StopReason, System } from '@troupe/actors';
import type { HostedProcess, HostedSystemOptions, SystemLauncher } from '@troupe/actors/host';
import { SYSTEM_DEFAULTS } from '../actors/actor-run.ts';
import type { EventLoop } from '../actors/loop/event-loop.ts';
import { appendLog, type ClusterProcess, type LogEntry, type PlannedEvent } from '../actors/nodes/cluster.ts';
import { NodeSupervision } from '../actors/nodes/node-supervision.ts';
import type { SimHost } from '../actors/nodes/sim-host.ts';
import type { Occasion } from '../choices/chooser.ts';
import { demand } from '../definition.ts';
import { countIn, errorText } from '../evidence.ts';
import { processContext } from '../guards/process-context.ts';
import { hasOwnProcess } from '../guards/process-object.ts';
import { ProcessModules } from '../modules/thread-modules.ts';
import type { Handle } from '../node/sim-thread.ts';
import { InternalAct } from '../world/acts.ts';
import type { NodeClock } from '../world/node-clock.ts';
import { type Environment, newThreads } from './environment.ts';
import type { ProcessExit, ProcessMain, ProcessStatus, SimulatedProcess } from './process-simulation.ts';
import type { SimProcess } from './sim-process.ts';

/** The time from SIGTERM to SIGKILL, as in Docker, in ticks. */
const KILL_TICKS = 10_000;
/** As on threads, the process ends this many ticks after its drain, unless it has its own SIGTERM listener. */
const GRACE_TICKS = 1_000;
/** The signals that do not end a Node.js process. */
const HARMLESS_SIGNAL = /^SIG(CHLD|CONT|PIPE|URG|USR1|WINCH)$/;
const EXIT_CODES: Partial<Record<ProcessExit['reason'], number>> = { completed: 0, failed: 1 };
const RANDOM_STEPS = 2 ** 30;

const context = processContext as AsyncLocalStorage<Incarnation>;

/** Returns the incarnation whose code is running. The kernel clears the async context, so the event decides there. */
export function runningIncarnation(loop: EventLoop): Incarnation | undefined {
  const owner = loop.isRunning ? loop.current?.cluster.options.process : undefined;
  return context.getStore() ?? (owner as Incarnation | undefined);
}

export class Incarnation implements HostedProcess, SystemLauncher, ClusterProcess {
  readonly name: string;
  readonly number: number;
  readonly clock: NodeClock;
  /** The main thread. The main nodes of the systems share its disk, broker client and microtasks. */
  readonly main: SimHost;
  readonly launcher: SystemLauncher = this;
  /** The listeners that the code has added with `process.on`. */
  readonly events = new EventEmitter();
  /** The running systems. */
  readonly systems = new Map<System, NodeSupervision>();
  /** Called when the process exits. */
  readonly exitListeners = new Set<() => void>();
  /** The value that `main` returned, once it has. */
  offered: { readonly value: unknown } | undefined = undefined;
  /** Set if the process exited while its own code was running. The rest of that event has no effect. */
  exitedInOwnEvent = false;
  hasLostPower = false;
  /** All threads so far, including those that have crashed. */
  readonly threads: SimHost[] = [];
  /** The timers, sockets and servers of the main thread. Undefined until it opens the first. */
  handles: Set<Handle> | undefined = undefined;
  modules: ProcessModules | undefined = undefined;
  /** The reading of the monotonic clock at the start. */
  readonly startedAt: number;
  private readonly process: SimProcess;
  readonly environment: Environment;
  private readonly drainedOnSigterm = new Set<System>();
  private isStopping = false;
  private isExiting = false;
  /** The number of `createSystem` calls in progress. */
  private creating = 0;
  /** Why the last system stopped, unless another has started since. */
  private lastStop: StopReason | undefined = undefined;
  /** The events that are waiting for the end of a pause. */
  private held: PlannedEvent[] | undefined = undefined;
  private pauses = 0;

  constructor(environment: Environment, process: SimProcess, number: number) {
    this.environment = environment;
    this.process = process;
    this.name = process.name;
    this.number = number;
    this.clock = process.clock;
    const cluster = newThreads(environment, { names: ['main'], process: this });
    cluster.onThrown = (_host, error) => this.exit('failed', error);
    this.main = cluster.newHost(0, 1);
    this.startedAt = this.main.clock.now();
  }

  get status(): ProcessStatus {
    if (!this.main.isAlive) return 'down';
    if (this.isStopping) return 'stopping';
    return this.offered === undefined ? 'starting' : 'up';
  }

  /** The running thread. A worker that crashes must lose its own locks and connections, and not those of main. */
  get host(): SimHost {
    const running = this.environment.loop.current;
    return running?.cluster.options.process === this ? running : this.main;
  }

  get disk(): SimProcess['disk'] {
    return this.process.disk;
  }

  get hasSuccessor(): boolean {
    return this.process.incarnations > this.number;
  }

  get wallShift(): number {
    return this.process.wallShift;
  }

  /** The running nodes of all systems. */
  get nodes(): SimHost[] {
    return [...this.systems.values()].flatMap(({ hosts }) => hosts);
  }

  /** Calls `main` after `ticks` ticks. */
  start(main: ProcessMain<unknown, unknown>, ticks: number): void {
    const self: SimulatedProcess = {
      name: this.name,
      incarnation: this.number,
      observed: this.environment.observed,
      now: this.main.clock.wall,
      sleep: (delay) => {
        demand(Number.isFinite(delay) && delay >= 0, 'the delay of sleep to be 0 ms or more', delay);
        return this.main.sleep(Math.ceil(delay));
      },
      random: () => this.main.choose('random', RANDOM_STEPS) / RANDOM_STEPS,
      load: (url) => this.runEntry(String(url)) as Promise<never>,
    };
    const returned = (value: unknown): void => {
      this.offered = { value };
      if (this.status === 'up') this.process.onUp();
      this.exitIfIdle();
    };
    const rejected = (error: unknown): void => this.exit('failed', error);
    this.plan(ticks, 'start', () => {
      const { tracer, now } = this.environment.world;
      if (this.number > 1) tracer?.life(now, this.process.label, 'restart');
      this.run(() => main(self), returned, rejected);
    });
  }

  private async runEntry(url: string): Promise<object> {
    try {
      const expected = "the URL of an existing file, as in load(new URL('./server.ts', import.meta.url))";
      demand(url.startsWith('file:') && existsSync(new URL(url)), expected, url);
      this.modules ??= new ProcessModules();
    } catch (error) {
      // A restart of the process would not help.
      this.environment.loop.fail(error);
      throw error;
    }
    return await this.modules.of(this.main).runEntry(url);
  }

  /** Passes an unhandled rejection to the listeners of the process. Returns `false` if it has none. */
  reportRejection(reason: unknown, promise: Promise<unknown>): boolean {
    if (!this.handlesRejections) return false;
    this.reportError(reason);
    this.plan(0, 'unhandledRejection', () =>
      context.run(this, () => this.events.emit('unhandledRejection', reason, promise)),
    );
    return true;
  }

  /** Adds an uncaught error to the report. */
  reportError(error: unknown): void {
    countIn(this.environment.evidence.errors, `${this.name}: ${errorText(error)}`);
  }

  get handlesRejections(): boolean {
    return this.events.listenerCount('unhandledRejection') > 0;
  }

  /** Runs code of the application, and reports its result unless the process has exited by then. */
  run(code: () => unknown, onValue: (value: unknown) => void, onError: (error: unknown) => void): void {
    const report = (listener: (result: unknown) => void) => (result: unknown) => {
      if (!this.main.isAlive) return;
      this.main.cluster.mustBeWithin(this.main);
      listener(result);
    };
    context.run(this, async () => await code()).then(report(onValue), report(onError));
  }

  /** Sends SIGTERM, and SIGKILL if the process does not exit in time. */
  stop(): void {
    if (this.isStopping) return;
    this.isStopping = true;
    this.plan(0, 'SIGTERM', () => context.run(this, () => this.onSigterm()));
    this.after(KILL_TICKS, () => this.exit('killed'));
  }

  /** Delivers a signal that the process has sent to itself. */
  signal(name: string): void {
    if (name === 'SIGKILL') this.exit('killed');
    else if (name === 'SIGTERM' && !this.isStopping) this.stop();
    else if (this.events.listenerCount(name) > 0)
      this.plan(0, name, () => context.run(this, () => this.events.emit(name, name)));
    else if (!HARMLESS_SIGNAL.test(name)) this.exit('stopped');
  }

  /** Pauses all threads. Returns the function that ends this pause. */
  pause(): () => void {
    const { broker } = this.environment;
    this.pauses++;
    broker.pause(this.name);
    this.held ??= [];
    const resume = (): void => {
      if (--this.pauses > 0) return;
      const { world } = this.environment;
      for (const event of this.held ?? []) world.at(world.now, event);
      this.held = undefined;
      if (this.main.isAlive) broker.resume(this.name);
    };
    // Events that are already due in this tick join the held ones first, so that none overtakes them.
    return () => this.after(0, resume);
  }

  /** @param code The argument of the 'exit' listeners. They do not run if a signal ends the process. */
  exit(reason: ProcessExit['reason'], error?: unknown, code: number | undefined = EXIT_CODES[reason]): void {
    if (code !== undefined) this.emitExit(code);
    if (!this.main.isAlive) return;
    this.exitedInOwnEvent = runningIncarnation(this.environment.loop) === this;
    this.hasLostPower = reason === 'power-loss';
    if (error !== undefined) this.reportError(error);
    this.end();
    if (this.held !== undefined) this.environment.broker.resume(this.name);
    const isOwn = reason === 'completed' || reason === 'failed';
    this.process.onExit(isOwn && this.isStopping ? 'stopped' : reason, error);
    for (const listener of this.exitListeners) listener();
  }

  /** Implements `process.exit`, which on a worker thread ends only that thread. */
  exitThread(code: number, error: Error): void {
    const { host } = this;
    if (host.index > 0) {
      const supervision = [...this.systems.values()].find(({ main }) => main.cluster === host.cluster);
      supervision?.crash(host.index, `its thread called process.exit with code ${code}`);
    } else if (code === 0) this.exit('completed');
    else this.exit('failed', error, code);
  }

  /** Ends all threads without reporting an exit. */
  end(): void {
    for (const thread of this.threads) if (thread.isAlive) thread.crash(true);
    this.systems.clear();
  }

  // --- SystemLauncher

  startSystem(options: HostedSystemOptions): System {
    const { nodes, network, ringBytes } = options;
    this.main.cluster.mustBeWithin(this.main);
    const rules = (name: string) => nodes.find((node) => node.name === name) ?? SYSTEM_DEFAULTS;
    const cluster = newThreads(this.environment, {
      names: ['main', ...nodes.map(({ name }) => name)],
      process: this,
      laneBytes: ringBytes,
      redeliver: (name) => rules(name).redeliver,
    });
    const supervision = new NodeSupervision(cluster, rules, options);
    const onWorkerThrown = cluster.onThrown;
    cluster.onThrown = (host, error) => (host.index === 0 ? this.exit('failed', error) : onWorkerThrown(host, error));
    const { threads, ...inline } = supervision.systemHost();
    const host = nodes.length === 0 ? inline : { ...inline, threads: supervision };
    let system: System;
    try {
      supervision.start();
      system = new System(supervision.main.kernel, network?.around(host) ?? host, options);
    } catch (error) {
      supervision.end();
      throw error;
    }
    this.systems.set(system, supervision);
    this.lastStop = undefined;
    void system.ended.then((reason) => this.onSystemEnded(system, reason));
    return system;
  }

  async keepAlive<T>(work: Promise<T>): Promise<T> {
    this.creating++;
    try {
      return await work;
    } finally {
      this.creating--;
      this.exitIfIdle();
    }
  }

  drainOnSigterm(system: System): void {
    this.drainedOnSigterm.add(system);
  }

  load(importModule: () => Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const later = (settle: (result: unknown) => void) => (result: unknown) =>
        this.plan(1, 'import', () => settle(result));
      this.environment.loop.block(() => importModule().then(later(resolve), later(reject)));
    });
  }

  // --- ClusterProcess

  equip(host: SimHost): void {
    const [main] = this.threads;
    this.threads.push(host);
    if (main !== undefined && host.index === 0) {
      host.thread = main;
      host.disk = main.disk;
      host.broker = main.broker;
    } else {
      const client = this.environment.broker.client({
        process: this.name,
        plan: (at, label, run) => host.cluster.plan(host, at, label, run),
      });
      host.disk = this.process.disk.forHost(host);
      host.broker = client;
      host.onCrash(() => client.end());
    }
    if (main?.isAlive === false) host.crash(true);
  }

  defers(event: PlannedEvent): boolean {
    return this.held?.push(event) !== undefined;
  }

  trace(actor: Cell, handling: Occasion): void {
    if (this.environment.isShown(actor)) this.environment.world.tracer?.tell(handling.label());
  }

  logged(entry: LogEntry): void {
    if (!this.main.isAlive) return;
    appendLog(this.environment.logs, entry);
    const { level, text, fields } = entry;
    const cause = fields['err'] instanceof Error ? `: ${fields['err'].message}` : '';
    if (level !== 'debug' && level !== 'trace') this.environment.world.tracer?.tell(`${level}: ${text ?? ''}${cause}`);
  }

  // --- exiting

  private emitExit(code: number): void {
    if (this.isExiting || !this.main.isAlive) return;
    this.isExiting = true;
    const { loop, evidence } = this.environment;
    // signal-exit wraps `process.emit` instead of listening.
    const emit = () => (hasOwnProcess() ? process.emit('exit', code) : this.events.emit('exit', code));
    try {
      // A library's listener may use an API that cannot be simulated.
      const blocked = loop.tolerate(() => context.run(this, emit));
      if (blocked !== undefined) countIn(evidence.caveats, `An 'exit' listener was interrupted. ${errorText(blocked)}`);
    } catch (error) {
      this.exit('failed', error);
    }
  }

  /** Mirrors `drainOnSigterm` in @troupe/threads. */
  private onSigterm(): void {
    const systems = [...this.drainedOnSigterm].filter((system) => this.systems.has(system));
    const drains = systems.map((system) => system.drainToExit().drained);
    if (this.events.emit('SIGTERM', 'SIGTERM')) return;
    if (drains.length === 0) this.exit('stopped');
    else void Promise.all(drains).then(() => this.plan(GRACE_TICKS, 'exit', () => this.exit('stopped')));
  }

  /** Mirrors `failWithSystem` in @troupe/threads. */
  private async onSystemEnded(system: System, reason: StopReason): Promise<void> {
    await system.shutDown();
    this.systems.delete(system);
    this.lastStop = reason;
    if (reason.kind === 'error' && !system.isWatched && !system.isReleased) this.exit('failed', reason.error);
    else this.exitIfIdle();
  }

  /**
   * A process exits when `main` has returned, its last system has stopped and no handle keeps it alive. Without a
   * system, it stays up for `world.call` until it has closed its handles after SIGTERM.
   */
  exitIfIdle(): void {
    const isIdle = (): boolean =>
      this.offered !== undefined &&
      (this.lastStop !== undefined || (this.isStopping && this.handles !== undefined)) &&
      this.systems.size + this.creating === 0 &&
      !this.handles?.values().some((handle) => handle.hasRef());
    if (!isIdle()) return;
    this.plan(1, 'exit', () => {
      if (isIdle()) this.exit(this.lastStop?.kind === 'error' ? 'failed' : 'completed', this.lastStop?.error);
    });
  }

  /** Schedules an event on the main thread. */
  private plan(ticks: number, label: string, run: () => void): void {
    this.main.cluster.plan(this.main, this.environment.world.now + ticks, label, run);
  }

  /** Schedules an action of the operating system, which a pause does not delay. */
  private after(ticks: number, action: () => void): void {
    const { world } = this.environment;
    world.at(world.now + ticks, new InternalAct(this.name, undefined, action));
  }
}
