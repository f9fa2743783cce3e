/**
 * One run of a simulation of actors. A safety phase injects the faults chosen for the run. A fault-free phase then
 * heals the nodes and requires progress. The run depends only on its chooser.
 *
 * Runs on one thread are serialized, because the guards and the currently running actor are global to the thread.
 */
import { inspect } from 'node:util';
import {
  actorError,
  type CausalityOptions,
  type Cell,
  type KernelOptions,
  NODE_BACKOFF,
  REDELIVERIES,
  System,
  type SystemHost,
} from '@troupe/actors';
import type { Chooser } from '../choices/chooser.ts';
import { checkActorDefinition } from '../definition.ts';
import { simError } from '../errors.ts';
import { FAULTS, type FaultBounds } from '../faults.ts';
import { type GuardCode, installGuards } from '../guards/guards.ts';
import { PropertyViolation, type RunOutcome, type Violation, violationOf } from '../outcome.ts';
import { PropertyChecker } from '../property-checker.ts';
import { assertBounds, drawFaults } from '../swarm.ts';
import type { Tracer } from '../trace.ts';
import { checkChoiceCount } from '../world/choice-count.ts';
import { World } from '../world/world.ts';
import type { ActorFaults, ActorSimulation, ActorState, ActorView, ActorWorld } from './actor-simulation.ts';
import { ExplorationQueue, type Order } from './exploration-queue.ts';
import { EventLoop } from './loop/event-loop.ts';
import { Cluster, type LogEntry, PROGRAM, WAKES } from './nodes/cluster.ts';
import { NodeFaults } from './nodes/node-faults.ts';
import { NodeSupervision } from './nodes/node-supervision.ts';

/** The default phase lengths, in ticks. The fault-free phase is long because programs may wait for ask timeouts. */
const SAFETY_TICKS = 1_000;
const LIVENESS_TICKS = 10_000;
/** The same defaults as for a system on threads. */
const SYSTEM_DEFAULTS = {
  restarts: 5,
  restartPeriod: 10_000,
  backoff: NODE_BACKOFF,
  hangTimeout: 5_000,
  laneBytes: 262_144,
  redeliver: 'none',
} as const;
/** The maximum length of a state's text, in characters. */
const STATE_TEXT_MAX = 2_000;
const STATE_SHOWN = {
  depth: 4,
  breakLength: Number.POSITIVE_INFINITY,
  maxArrayLength: 50,
  maxStringLength: 200,
} as const;
/** The interval between checks for whether the system is idle, in ticks. */
const POLL_TICKS = 2;
/** How long to wait in real time for an unfinished program to reveal that it awaited real I/O. */
const ESCAPE_MILLISECONDS = 20;
/** The alternative to recommend for each guard error. */
const INSTEAD: Readonly<Record<GuardCode, string>> = {
  TROUPE_SIM_TIME: 'Use ctx.now(), or world.now outside actors',
  TROUPE_SIM_TIMER: 'Use ctx.sleep() or ctx.after(), or world.sleep() and world.after() outside actors',
  TROUPE_SIM_RANDOM: 'Use ctx.random() or ctx.choose(), or world.choose() outside actors',
  TROUPE_SIM_NETWORK: 'Model the remote service as an actor, and simulate that instead',
  TROUPE_SIM_ESCAPE: 'Move that work into an actor, and simulate that instead',
};

/**
 * The default fault limits for simulations of actors. Half of the worker nodes (rounded up) may be down, because the
 * main node never fails. Clocks agree, as they do between threads on one machine.
 */
export const ACTOR_FAULTS = {
  links: { delayMax: FAULTS.links.delayMax },
  processes: { crashes: (nodes: number) => Math.ceil(nodes / 2), pauses: true, slow: true },
  clocks: { driftPerMillion: 0, offsetMax: 0 },
} as const;

/** The result of one run of a simulation of actors. */
export interface ActorRunOutcome extends RunOutcome {
  /** The last 1,000 log entries, oldest first. */
  readonly logs: readonly LogEntry[];
}

let last: Promise<unknown> = Promise.resolve();

/**
 * Performs one run of a simulation of actors on the current thread. Concurrent calls run one after another. A property
 * violation is returned in the outcome, not thrown.
 *
 * @param chooser Makes all nondeterministic decisions.
 * @param tracer Records the events of the run, if given.
 * @throws TROUPE_SIM_DEFINITION if the definition is invalid.
 * @example
 * ```ts
 * const { violation } = await runActors(simulation, new RandomChooser(7));
 * if (violation !== undefined) console.log(violation.property, violation.message);
 * ```
 */
export function runActors<O>(
  simulation: ActorSimulation<O>,
  chooser: Chooser,
  tracer?: Tracer,
  /** Chooses the order of events instead of virtual time. Used by the explorer. */
  order?: Order,
): Promise<ActorRunOutcome> {
  const run = last.then(() => new ActorRun(simulation, chooser, tracer, order).run());
  last = run.catch(() => {});
  return run;
}

class ActorRun<O> {
  private readonly simulation: ActorSimulation<O>;
  private readonly chooser: Chooser;
  private readonly world: World;
  private readonly loop = new EventLoop();
  private readonly cluster: Cluster;
  private readonly supervision: NodeSupervision;
  private readonly faults: NodeFaults;
  private readonly checker: PropertyChecker<ActorView<O>>;
  private readonly observed: O;
  private readonly isExplored: boolean;
  /** An error that fails the run when the current event finishes. */
  private failure: { readonly error: unknown } | undefined = undefined;
  private hasEnded = false;
  private phase: 'setup' | 'safety' | 'liveness' = 'setup';
  private hasProgressed = false;
  /** The event count when the fault-free phase began. */
  private eventsUnderFaults: number | undefined = undefined;
  /** Properties are not checked while a snapshot is being restored, because some actors are still missing. */
  private isRestoring = false;

  constructor(simulation: ActorSimulation<O>, chooser: Chooser, tracer?: Tracer, order?: Order) {
    checkActorDefinition(simulation, ACTOR_FAULTS);
    this.simulation = simulation;
    this.chooser = chooser;
    this.isExplored = order !== undefined;
    const queue = order === undefined ? undefined : new ExplorationQueue(order);
    this.world = new World(chooser, tracer, queue);
    const { restarts, restartPeriod, backoff, hangTimeout, laneBytes, redeliver, ...options } = {
      ...SYSTEM_DEFAULTS,
      ...simulation.options,
    };
    if (!REDELIVERIES.has(redeliver))
      throw simError(
        'TROUPE_SIM_DEFINITION',
        `Expected redeliver to be one of ${[...REDELIVERIES].join(', ')}, got '${redeliver}'.`,
      );
    const drawn = drawFaults(bounds(simulation.faults), (label, n) => this.world.choose(label, n));
    this.cluster = new Cluster(this.world, this.loop, {
      names: this.drawNodes(),
      faults: drawn,
      laneBytes,
      redeliver,
      defect: simulation.defect?.(),
      isOrdered: queue !== undefined,
      watch: chooser.within === undefined ? undefined : (handling) => chooser.within?.(handling),
    });
    this.cluster.onEscape = (host) =>
      this.fail(
        simError(
          'TROUPE_SIM_ESCAPE',
          `An actor on ${host.name} resumed outside virtual time because it awaited something real, such as file I/O. Replace the I/O with a simulated actor.`,
        ),
      );
    // Exploration does not model time, so jitter would only multiply the number of runs.
    const delays = order === undefined ? backoff : { ...backoff, jitter: 0 };
    const rules = { restarts, restartPeriod, backoff: delays, hangTimeout };
    this.supervision = new NodeSupervision(this.cluster, rules, options as Partial<KernelOptions> & CausalityOptions);
    this.faults = new NodeFaults(this.cluster, this.supervision, drawn);
    queue?.open(this.cluster, this.supervision);
    this.observed = simulation.observed?.() as O;
    this.checker = new PropertyChecker(this.view(), simulation, tracer && (() => this.print()));
  }

  async run(): Promise<ActorRunOutcome> {
    let violation: Violation | undefined;
    const lower = installGuards(this.loop, INSTEAD, (error) => this.fail(error));
    const unhandled = (error: unknown): void => this.fail(unhandledRejection(error));
    process.on('unhandledRejection', unhandled);
    try {
      await this.loop.run({ step: () => this.step(), rested: () => this.rested() });
      // Unhandled rejections from the last events are reported one turn of the event loop later.
      await new Promise<void>((resolve) => setImmediate(resolve));
      // Skip the wait during exploration, which cuts most runs short and ignores their result.
      if (!this.hasEnded && !this.isExplored) await this.awaitEscape();
      if (this.failure !== undefined) throw this.failure.error;
      if (this.phase === 'liveness') this.demandProgress();
      this.checker.close();
    } catch (error) {
      violation = this.violation(error);
    } finally {
      this.supervision.end();
      lower();
      process.off('unhandledRejection', unhandled);
    }
    return {
      violation,
      events: this.world.events,
      calmEvents: this.world.events - (this.eventsUnderFaults ?? this.world.events),
      ticks: this.world.now,
      hash: this.world.hash,
      reached: this.checker.reached,
      faults: this.faults.counts,
      logs: this.cluster.logs,
    };
  }

  /**
   * Waits briefly for real I/O to complete. Virtual time can run out first, which would misreport an escape as a hang.
   */
  private async awaitEscape(): Promise<void> {
    for (let waited = 0; waited < ESCAPE_MILLISECONDS && this.failure === undefined; waited++)
      await new Promise<void>((resolve) => setTimeout(resolve, 1));
  }

  private step(): boolean {
    const { safetyTicks = SAFETY_TICKS, livenessTicks = LIVENESS_TICKS, eventually } = this.simulation;
    const { world } = this;
    switch (this.phase) {
      case 'setup':
        this.phase = 'safety';
        this.start();
        return true;
      case 'safety':
        if (world.step(safetyTicks)) return true;
        if (eventually === undefined && !this.checker.hasFinally && this.hasEnded) return false;
        this.phase = 'liveness';
        world.now = Math.max(world.now, safetyTicks);
        this.eventsUnderFaults = world.events;
        world.tracer?.open(world.now, { node: undefined, kind: 'fault', text: 'faults end' });
        this.faults.heal();
        this.cluster.buggify.calm();
        this.world.calm();
        return true;
      case 'liveness':
        return !this.hasProgressed && world.step(safetyTicks + livenessTicks);
    }
  }

  private rested(): void {
    if (this.failure !== undefined) throw this.failure.error;
    if (this.isRestoring) return;
    this.checker.checkEvent();
    if (this.phase !== 'liveness' || !this.hasEnded) return;
    // With `finally` properties, the fault-free phase runs to its end.
    this.hasProgressed = this.checker.awaitProgress() && !this.checker.hasFinally;
  }

  private start(): void {
    const { cluster, supervision, simulation } = this;
    cluster.current = supervision.main;
    supervision.start();
    const system = new System(supervision.main.kernel, this.systemHost(), simulation.options);
    cluster.enter(supervision.main, () => {
      if (simulation.from === undefined) return this.runProgram(system);
      this.isRestoring = true;
      // Exploration begins after all actors are restored and before any of them resumes.
      const ready = (): void => this.chooser.ready?.();
      system.restore(simulation.from, ready).then(
        () => {
          this.isRestoring = false;
          this.runProgram(system);
        },
        (error) => this.fail(error),
      );
    });
  }

  private runProgram(system: System): void {
    this.faults.start();
    const program = this.simulation.run(system, this.actorWorld());
    if (program === undefined) {
      this.hasEnded = true;
      return;
    }
    program.then(
      () => {
        this.hasEnded = true;
      },
      (error) => this.fail(error),
    );
  }

  private demandProgress(): void {
    const { livenessTicks = LIVENESS_TICKS } = this.simulation;
    if (!this.hasEnded)
      throw new PropertyViolation(
        'eventually',
        'the program ends',
        `it did not finish within ${livenessTicks} ticks after faults stopped`,
      );
    this.checker.demandProgress(livenessTicks);
  }

  private fail(error: unknown): void {
    this.failure ??= { error };
  }

  private drawNodes(): string[] {
    const { nodes, from } = this.simulation;
    if (from !== undefined) return from.nodes.map(({ name }) => name);
    const [least, most] = typeof nodes === 'number' ? [nodes, nodes] : nodes;
    if (!(Number.isSafeInteger(least) && Number.isSafeInteger(most) && least >= 0 && most >= least))
      throw simError(
        'TROUPE_SIM_DEFINITION',
        `Expected nodes to be a non-negative integer or a range [min, max], got ${JSON.stringify(nodes)}.`,
      );
    const size = least + this.world.choose('nodes', most - least + 1);
    return ['main', ...Array.from({ length: size }, (_, index) => `n${index + 1}`)];
  }

  private systemHost(): SystemHost {
    const { supervision, world } = this;
    return {
      close: async () => supervision.close(),
      setRef: () => {},
      counters: () => supervision.counters(),
      quiet: async (timeout) => {
        const until = world.now + timeout;
        while (!supervision.isQuiet && world.now < until) await this.sleep(POLL_TICKS);
        return supervision.isQuiet;
      },
      kill: async (node, orderedBy) => supervision.kill(this.indexOf(node), orderedBy),
      threads: supervision,
    };
  }

  private actorWorld(): ActorWorld<O> {
    const { world, cluster, supervision, observed } = this;
    return {
      nodes: cluster.names.slice(1),
      get now() {
        return world.now;
      },
      observed,
      isUp: (node) => supervision.living(this.indexOf(node)) !== undefined,
      after: (ticks, action) => void cluster.plan(supervision.main, world.now + ticks, PROGRAM, action),
      sleep: (ticks) => this.sleep(ticks),
      choose: (label, n) => {
        checkChoiceCount(n);
        return world.choose(label, n);
      },
      ready: () => this.chooser.ready?.(),
      crash: (node) => supervision.crash(this.indexOf(node), 'a fault of the program'),
      pause: (node, ticks) => supervision.pause(this.indexOf(node), ticks),
    };
  }

  /**
   * Unlike `world.after`, this schedules a node event, so the shrinker cannot remove the wake-up as a client action.
   */
  private sleep(ticks: number): Promise<void> {
    return new Promise((resolve) => {
      this.cluster.plan(this.supervision.main, this.world.now + ticks, WAKES, resolve);
    });
  }

  private indexOf(node: string): number {
    const index = this.cluster.names.indexOf(node);
    if (index < 1)
      throw actorError(
        'TROUPE_NODE_UNKNOWN',
        `Unknown worker node '${node}'. Use one of [${this.cluster.names.slice(1).join(', ')}].`,
        { node },
      );
    return index;
  }

  private view(): ActorView<O> {
    const { world, cluster, supervision, observed } = this;
    const workers = cluster.names.slice(1);
    return {
      get now() {
        return world.now;
      },
      get nodes() {
        return workers.map((id, at) => ({ id, isUp: supervision.living(at + 1) !== undefined }));
      },
      observed,
      actors: <S>(definition: unknown): readonly ActorState<S>[] => {
        const found: ActorState<S>[] = [];
        for (const cell of this.cells())
          if ((cell.type as unknown) === definition && !cell.isBetweenLives) found.push(stateOf<S>(cell));
        return found;
      },
    };
  }

  private print(): string {
    return [this.observed, ...[...this.cells()].map(({ state }) => state)]
      .map((shown) => inspect(shown, STATE_SHOWN))
      .join();
  }

  private *cells(): Iterable<Cell> {
    for (let index = 0; index < this.cluster.names.length; index++) {
      const host = this.supervision.living(index);
      if (host !== undefined) yield* host.actors;
    }
  }

  private violation(error: unknown): Violation {
    const { now, events } = this.world;
    const states = this.cluster.names.map((node, index) => {
      const host = this.supervision.living(index);
      const shown = [...(host?.actors ?? [])]
        .map((cell) => `${cell.ref}: ${inspect(cell.state, STATE_SHOWN)}`)
        .join('\n');
      return { node, isUp: host !== undefined, state: shown.slice(0, STATE_TEXT_MAX) };
    });
    return violationOf(error, { at: now, events, states });
  }
}

const stateOf = <S>(cell: Cell): ActorState<S> => ({
  actor: cell.ref.toString(),
  node: cell.kernel.name,
  name: cell.ref.name,
  state: cell.state as S,
});

function bounds(given: ActorFaults | undefined): FaultBounds {
  const all: FaultBounds = {
    links: {
      ...ACTOR_FAULTS.links,
      ...given?.links,
      lossPerMille: 0,
      duplicatePerMille: 0,
      fifo: false,
      partitions: false,
    },
    processes: { ...ACTOR_FAULTS.processes, ...given?.processes, recovery: true, omission: false },
    disks: { delayMax: 0 as FaultBounds['disks']['delayMax'], loseUnsynced: false, failurePerMille: 0, full: false },
    clocks: { ...ACTOR_FAULTS.clocks, ...given?.clocks, jumpMax: 0 } as FaultBounds['clocks'],
  };
  assertBounds(all);
  return all;
}

function unhandledRejection(error: unknown): Error {
  const message = error instanceof Error ? error.message : String(error);
  return simError('TROUPE_SIM_UNHANDLED', `Unhandled promise rejection in a simulated run: ${message}`, {
    cause: error,
  });
}
