/**
 * The definition of a simulation of actors. Any actor that gets its time and randomness from its context runs
 * unchanged.
 */
import type {
  CausalityOptions,
  Definition,
  GivenKernelOptions,
  NodeRestarts,
  Redelivery,
  System,
  SystemOptions,
  SystemSnapshot,
} from '@troupe/actors';
import type { SimulatedDisk } from '../disk/disk-view.ts';
import type { ClockFaults, DiskFaults, LinkFaults, ProcessFaults } from '../faults.ts';
import type { HostDefect } from './nodes/host-defect.ts';

/**
 * Defines a simulation of an actor system: its nodes, the program that uses it, its faults, and the properties to
 * check.
 */
export interface ActorSimulation<O = undefined> {
  /** The name used in reports, in lower case with hyphens. */
  readonly name: string;
  /**
   * The number of nodes besides `main`, or an inclusive range from which each seed picks it. They are named `n1`, `n2`
   * and so on.
   */
  readonly nodes: number | readonly [least: number, most: number];
  /** Options for the simulated system. */
  readonly options?: SimulatedSystemOptions;
  /**
   * A snapshot to restore at the start of each run, for example to see what a live system could have done next. The
   * snapshot's nodes override `nodes`. In `run`, find the restored actors with `system.whereis` or `system.actorAt`.
   */
  readonly from?: SystemSnapshot;
  /** Overrides for the default fault limits in `ACTOR_FAULTS`. */
  readonly faults?: ActorFaults;
  /** Creates a history variable for each run. The program writes to it, and properties read it. */
  readonly observed?: () => O;
  /**
   * The program under test. It runs on the `main` node, which never fails, and must not await real I/O or timers. An
   * async program must finish before the run ends. A synchronous one can schedule more work with `world.after`.
   */
  readonly run: (system: System, world: ActorWorld<O>) => Promise<void> | void;
  /** Invariants, checked after every event. */
  readonly always?: ActorProperties<O>;
  /** Properties checked once, at the end of the run. */
  readonly finally?: ActorProperties<O>;
  /** Conditions that at least one seed must reach. They show that the simulation exercises the intended behavior. */
  readonly sometimes?: ActorProperties<O>;
  /** Liveness properties. Each must hold at least once within `livenessTicks` after faults stop. */
  readonly eventually?: ActorProperties<O>;
  /**
   * The length of the phase with faults, in ticks.
   *
   * @default 1_000
   */
  readonly safetyTicks?: number;
  /**
   * The time allowed, after faults stop, for the program to finish and every `eventually` property to hold, in ticks.
   *
   * @default 10_000
   */
  readonly livenessTicks?: number;
  /** A small configuration for exhaustive exploration. Required by `exploreActors` and `troupe explore`. */
  readonly exploration?: ActorExploration;
  /** Creates a deliberate bug in the simulated host, to show that the properties detect it. For tests only. */
  readonly defect?: () => HostDefect;
}

/** The configuration and fault limits for an exhaustive search of an actor system. */
export interface ActorExploration {
  /** The number of nodes besides `main`. */
  readonly nodes: number;
  /**
   * The total number of node crashes. A crashed node restarts if its restart limit allows.
   *
   * @default 0
   */
  readonly crashes?: number;
  /**
   * The total number of messages that may be lost in transit. Real threads lose messages only when a node exits.
   *
   * @default 0
   */
  readonly drops?: number;
  /**
   * The total number of times a timer may fire while messages are in flight. Otherwise time advances only after all
   * messages have arrived.
   *
   * @default 0
   */
  readonly timeouts?: number;
}

/**
 * Options for a simulated actor system. They mirror the options of a system on threads, with one tick per millisecond.
 */
export interface SimulatedSystemOptions
  extends SystemOptions,
    CausalityOptions,
    GivenKernelOptions,
    Partial<NodeRestarts> {
  /**
   * How long a node may be paused before the watchdog terminates it, in ticks. `false` disables the watchdog.
   *
   * @default 5_000
   */
  readonly hangTimeout?: number | false;
  /**
   * How many bytes may be in flight from one node to another before senders get backpressure.
   *
   * @default 262_144
   */
  readonly laneBytes?: number;
  /**
   * Which messages from other nodes are redelivered to a node after it restarts.
   *
   * @default 'none'
   */
  readonly redeliver?: Redelivery;
}

/**
 * Fault limits for a simulation of actors. Links between threads never lose, duplicate or reorder messages, so those
 * faults are not available.
 */
export interface ActorFaults {
  /** Message delays. */
  readonly links?: Partial<Pick<LinkFaults, 'delayMax'>>;
  /** Node crashes, pauses and slow nodes. */
  readonly processes?: Partial<Pick<ProcessFaults, 'crashes' | 'pauses' | 'slow'>>;
  /** Clock drift and offsets. */
  readonly clocks?: Partial<Pick<ClockFaults, 'driftPerMillion' | 'offsetMax'>>;
  /** Slow, lost and failed writes of the simulated disk. */
  readonly disk?: Partial<DiskFaults>;
}

/** The API for the simulated program. The program must get all time and randomness from it. */
export interface ActorWorld<O = undefined> {
  /** The names of all nodes except `main`. */
  readonly nodes: readonly string[];
  /** The virtual time since the start of the run, in ticks. */
  readonly now: number;
  /** The history variable created by `ActorSimulation.observed`. */
  readonly observed: O;
  /** The simulated disk that all nodes share. Use it to read and write files, or to fill or wipe the disk. */
  readonly disk: SimulatedDisk;
  /** Returns whether the node is running. Other nodes may not have noticed a change yet. */
  isUp(node: string): boolean;
  /** Runs `action` once, after `ticks` ticks. */
  after(ticks: number, action: () => void): void;
  /** Resolves after `ticks` ticks. */
  sleep(ticks: number): Promise<void>;
  /** Returns an integer from 0 to `n - 1`. Make 0 the simplest case, because shrinking moves choices toward 0. */
  choose(label: string, n: number): number;
  /** Counts one client operation that has succeeded. `troupe sim` reports the median count per seed. */
  completed(): void;
  /** Marks the end of the setup. The explorer varies only what follows. Has no effect in seeded runs. */
  ready(): void;
  /** Crashes a node immediately. It restarts if its restart limit allows. */
  crash(node: string): void;
  /** Pauses a node for `ticks` ticks. */
  pause(node: string, ticks: number): void;
}

/** The whole actor system at one instant, as properties see it. */
export interface ActorView<O> {
  /** The virtual time, in ticks. */
  readonly now: number;
  /** All nodes except `main`, and whether each is running. */
  readonly nodes: readonly { readonly id: string; readonly isUp: boolean }[];
  /** The history variable created by `ActorSimulation.observed`. */
  readonly observed: O;
  /**
   * Returns the live actors of a definition on all running nodes, with their states. Do not mutate the states. An actor
   * that has failed and is waiting to restart has no state, and is omitted.
   */
  actors<A extends readonly [argument?: unknown], S, P>(definition: Definition<A, S, P>): readonly ActorState<S>[];
}

/** One actor, as properties see it. */
export interface ActorState<S> {
  /** The actor's ref as text, such as `n2/Counter#17`. */
  readonly actor: string;
  /** The name of the node that hosts the actor. */
  readonly node: string;
  /** The actor's name, if it has one. */
  readonly name: string | undefined;
  /** The actor's current state. Do not mutate it. */
  readonly state: S;
}

/** A check on an actor system. Returns `true` if it holds, or else `false` or a description of the problem. */
export type ActorProperty<O> = (view: ActorView<O>) => boolean | string;
/** Actor properties, keyed by the names used in reports. */
export type ActorProperties<O> = Readonly<Record<string, ActorProperty<O>>>;

/**
 * Defines a simulation of actors. Returns its argument, with the types checked. Export the result as a module's default
 * export to run it with `npx troupe sim ./module.ts`.
 *
 * @example
 * ```ts
 * export default defineActorSimulation({
 *   name: 'counting',
 *   nodes: 2,
 *   async run(system, world) {
 *     const counter = await system.spawn(Counter, undefined, { node: 'n1' });
 *     counter.tell.add(1);
 *     await world.sleep(100);
 *   },
 *   always: { 'counts at most once': ({ actors }) => actors(Counter).every(({ state }) => state.count <= 1) },
 * });
 * ```
 */
export function defineActorSimulation<O = undefined>(simulation: ActorSimulation<O>): ActorSimulation<O> {
  return simulation;
}
