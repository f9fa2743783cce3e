/**
 * One run of a simulation of actors. A safety phase injects the faults chosen for the run. A fault-free phase then
 * heals the nodes and requires progress. The run depends only on its chooser.
 */
import { type CausalityOptions, type GivenKernelOptions, NODE_BACKOFF, REDELIVERIES, System } from '@troupe/actors';
import { hostProcesses } from '@troupe/actors/host';
import type { Chooser } from '../choices/chooser.ts';
import { checkActorDefinition } from '../definition.ts';
import { SimDisk } from '../disk/sim-disk.ts';
import { simError } from '../errors.ts';
import { type DiskFaults, FAULTS, type FaultBounds, NO_FAULTS } from '../faults.ts';
import { PropertyViolation, type RunOutcome, type Violation, violationOf } from '../outcome.ts';
import { PropertyChecker } from '../property-checker.ts';
import { assertBounds, drawFaults } from '../swarm.ts';
import type { Tracer } from '../trace.ts';
import { World } from '../world/world.ts';
import type { ActorFaults, ActorSimulation, ActorView, ActorWorld } from './actor-simulation.ts';
import { actorStates, fingerprint, statesText } from './actor-states.ts';
import { ExplorationQueue, type Order } from './exploration-queue.ts';
import { GuardedLoop, serialized } from './loop/guarded-loop.ts';
import { Cluster, type LogEntry, PROGRAM } from './nodes/cluster.ts';
import { NodeFaults } from './nodes/node-faults.ts';
import { NodeSupervision } from './nodes/node-supervision.ts';
import type { SimHost } from './nodes/sim-host.ts';

/** The default phase lengths, in ticks. The fault-free phase is long because programs may wait for ask timeouts. */
const SAFETY_TICKS = 1_000;
const LIVENESS_TICKS = 10_000;
/** The same defaults as for a system on threads. */
export const SYSTEM_DEFAULTS = {
  restarts: 5,
  restartPeriod: 10_000,
  backoff: NODE_BACKOFF,
  hangTimeout: 5_000,
  laneBytes: 262_144,
  redeliver: 'none',
} as const;

/**
 * The default fault limits for simulations of actors. Half of the worker nodes (rounded up) may be down, because the
 * main node never fails. Clocks agree, as they do between threads on one machine.
 */
const ACTOR_FAULTS = {
  links: { delayMax: FAULTS.links.delayMax },
  processes: { crashes: (nodes: number) => Math.ceil(nodes / 2), pauses: true, slow: true },
  clocks: { driftPerMillion: 0, offsetMax: 0 },
  disk: FAULTS.disks as DiskFaults,
} as const;

/** The result of one run of a simulation of actors. */
export interface ActorRunOutcome extends RunOutcome {
  /** The last 1,000 log entries, oldest first. */
  readonly logs: readonly LogEntry[];
}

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
  return serialized(() => new ActorRun(simulation, chooser, tracer, order).run());
}

class ActorRun<O> {
  private readonly simulation: ActorSimulation<O>;
  private readonly chooser: Chooser;
  private readonly world: World;
  private readonly loop = new GuardedLoop();
  private readonly disk: SimDisk;
  private readonly cluster: Cluster;
  private readonly supervision: NodeSupervision;
  private readonly faults: NodeFaults;
  private readonly checker: PropertyChecker<ActorView<O>>;
  private readonly observed: O;
  private readonly isExplored: boolean;
  private hasEnded = false;
  private phase: 'setup' | 'safety' | 'liveness' = 'setup';
  private hasProgressed = false;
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
    this.disk = new SimDisk(this.world, 'main', simulation.faults?.disk);
    this.cluster = new Cluster(this.world, this.loop, {
      disk: this.disk,
      names: this.drawNodes(),
      faults: drawn,
      laneBytes,
      redeliver: () => redeliver,
      defect: simulation.defect?.(),
      isOrdered: queue !== undefined,
      watch: chooser.within === undefined ? undefined : (handling) => chooser.within?.(handling),
    });
    this.cluster.onEscape = (host) => this.loop.escaped(`An actor on ${host.name}`);
    // Exploration does not model time, so jitter would only multiply the number of runs.
    const delays = order === undefined ? backoff : { ...backoff, jitter: 0 };
    const rules = { restarts, restartPeriod, backoff: delays, hangTimeout };
    this.supervision = new NodeSupervision(this.cluster, () => rules, options as GivenKernelOptions & CausalityOptions);
    this.faults = new NodeFaults(this.cluster, this.supervision, drawn);
    queue?.open(this.cluster, this.supervision);
    this.observed = simulation.observed?.() as O;
    this.checker = new PropertyChecker(
      this.view(),
      simulation,
      tracer && (() => fingerprint(this.observed, this.supervision.hosts)),
    );
  }

  async run(): Promise<ActorRunOutcome> {
    let violation: Violation | undefined;
    const { loop } = this;
    hostProcesses(() => (loop.isRunning ? { host: loop.current as SimHost } : undefined));
    try {
      await this.loop.run({
        step: () => this.step(),
        rested: () => this.rested(),
        // Exploration cuts most runs short and ignores their result.
        isWaiting: () => !this.hasEnded && !this.isExplored,
      });
      if (this.phase === 'liveness') this.demandProgress();
      this.checker.close();
    } catch (error) {
      violation = this.violation(error);
    } finally {
      this.supervision.end();
      hostProcesses(undefined);
    }
    return {
      violation,
      ...this.world.totals,
      reached: this.checker.reached,
      faults: { ...this.faults.counts, ...this.disk.counts },
      logs: this.cluster.logs,
    };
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
        world.markEndOfFaults();
        this.faults.heal();
        this.disk.heal();
        this.cluster.buggify.calm();
        this.world.calm();
        return true;
      case 'liveness':
        return !this.hasProgressed && world.step(safetyTicks + livenessTicks);
    }
  }

  private rested(): void {
    if (this.isRestoring) return;
    this.checker.checkEvent();
    if (this.phase !== 'liveness' || !this.hasEnded) return;
    // With `finally` properties, the fault-free phase runs to its end.
    this.hasProgressed = this.checker.awaitProgress() && !this.checker.hasFinally;
  }

  private start(): void {
    const { cluster, supervision, simulation } = this;
    this.loop.current = supervision.main;
    supervision.start();
    const system = new System(supervision.main.kernel, supervision.systemHost(), simulation.options);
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
        (error) => this.loop.fail(error),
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
      (error) => this.loop.fail(error),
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

  private actorWorld(): ActorWorld<O> {
    const { world, cluster, supervision, observed } = this;
    return {
      nodes: cluster.names.slice(1),
      get now() {
        return world.now;
      },
      observed,
      disk: supervision.main.disk,
      isUp: (node) => supervision.living(supervision.indexOf(node)) !== undefined,
      after: (ticks, action) => void cluster.plan(supervision.main, world.now + ticks, PROGRAM, action),
      sleep: (ticks) => supervision.main.sleep(ticks),
      choose: world.checkedChoose,
      completed: () => void world.operations++,
      ready: () => this.chooser.ready?.(),
      crash: (node) => supervision.crash(supervision.indexOf(node), 'a fault of the program'),
      pause: (node, ticks) => supervision.pause(supervision.indexOf(node), ticks),
    };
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
      actors: (definition) => actorStates(supervision.hosts, definition),
    };
  }

  private violation(error: unknown): Violation {
    const { now, events } = this.world;
    const states = this.cluster.names.map((node, index) => {
      const host = this.supervision.living(index);
      return { node, isUp: host !== undefined, state: statesText(host === undefined ? [] : [host]) };
    });
    return violationOf(error, { at: now, events, states });
  }
}

function bounds(given: ActorFaults | undefined): FaultBounds {
  const all: FaultBounds = {
    links: { ...NO_FAULTS.links, ...ACTOR_FAULTS.links, ...given?.links },
    processes: { ...ACTOR_FAULTS.processes, ...given?.processes, recovery: true, omission: false },
    disks: NO_FAULTS.disks,
    clocks: { ...ACTOR_FAULTS.clocks, ...given?.clocks, jumpMax: 0 } as FaultBounds['clocks'],
  };
  assertBounds(all);
  return all;
}
