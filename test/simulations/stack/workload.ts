/** The interface between the `stack` simulation and the workload of one service. */
import type { Context, System } from '@troupe/actors';
import type { KeySet } from '@troupe/pbft/service';

/** How one service is started and used, and what its clients may observe. `History` is what they have seen in one run. */
export interface Workload<Handle = unknown, Operations = AnyOperations, History = unknown> {
  readonly name: string;
  /** The processes that run the service in a cluster. Members on threads have the same names. */
  readonly processes: readonly string[];
  /** Whether a run may replace `processes` with one to nine of them. */
  readonly hasAnySize?: boolean;
  /** Whether a process can replace its lost disk with `storage.join`. */
  readonly canJoin?: boolean;
  /** Whether a process with an empty disk gets its data back without an option. */
  readonly refills?: boolean;
  /** Creates the empty store that replaces a member's lost one. */
  bootstrap?(directory: string, member: string): Promise<void>;
  /** The folders of the service's directory that each hold a store of every member. @default ['.'] */
  readonly storeFolders?: readonly string[];
  /** Whether the members cannot run on the threads of one process. */
  readonly needsProcesses?: boolean;
  /** Whether a process on an older copy of its disk catches up, instead of being rejected. */
  readonly repairsOlderCopy?: boolean;
  /** A call that needs a quorum and is part of no history. Absent if the service needs all of its processes. */
  readonly probe?: readonly [operation: keyof Operations & string, argument: unknown];
  /** The codes with which a call may fail during a rolling restart. `'backup CODE'` allows one for that operation only. */
  readonly plannedErrors?: readonly string[];
  /** Whether the service can keep its data in one local store, without members. */
  readonly canBeLocal?: boolean;
  /** Whether the service changes a resource that its backup does not include. */
  readonly hasResource?: boolean;
  /** Completes the settings, before a process gives a copy of them to its actor. */
  prepare?(settings: Settings): void;
  /** The start-up code, which every listed process runs. */
  start(system: System, placement: Placement, settings: Settings): Promise<Handle>;
  /** Starts the service with another version of its state machine. */
  startOtherMachine?(system: System, placement: Placement, settings: Settings): Promise<Handle>;
  /** Opens a handle inside an actor. */
  attach(ctx: Context, settings: Settings): Promise<Handle>;
  /** The code that runs inside a process. Each function takes a `Caller` and one plain argument, and returns plain data. */
  readonly operations: Operations;
  history(): History;
  /** Performs one random operation and records it. */
  operate(client: Client<Operations>, history: History): Promise<unknown>;
  /** Reads the final state, after the faults and the other clients have stopped. */
  finish(client: Client<Operations>, history: History): Promise<void>;
  /** The promises of the manual. Each returns `true`, or a description of the violation. */
  readonly promises: Readonly<Record<string, (history: History) => true | string>>;
  /** The conditions that the workload passes to `client.reach`. */
  readonly sometimes: readonly string[];
}

/** The operations of any workload. */
export type AnyOperations = Record<string, (caller: never, argument: unknown) => unknown>;

/** Returns the workload, after checking that its parts have matching types. */
export function defineWorkload<Handle, Operations, History>(workload: Workload<Handle, Operations, History>): Workload {
  return workload as unknown as Workload;
}

/** Returns `true` if a promise holds for every item, or else the first item that breaks it, as JSON. */
export function firstWrong<T>(items: readonly T[], holds: (item: T) => boolean): true | string {
  const wrong = items.find((item) => !holds(item));
  return wrong === undefined || JSON.stringify(wrong);
}

/** The processes of a service that tolerates one crash. */
export const THREE = ['a', 'b', 'c'] as const;

/** The options that every service's `start` takes. A cluster has `processes` and `node`, and one process has `nodes`. */
export interface Placement {
  readonly processes?: readonly string[];
  readonly node?: string;
  readonly nodes?: Readonly<Record<string, string>>;
  readonly storage: {
    readonly directory: string;
    readonly create: true;
    readonly join?: boolean;
    readonly restore?: string;
  };
}

/** The settings of one run, which all its processes share. */
export interface Settings {
  /** Whether each process has a worker thread, `n1`. */
  readonly hasWorker: boolean;
  /** The thread of each member. */
  readonly node: string;
  /** The length of a large value, or 0 if the run has none. */
  readonly largeLength: number;
  /** Whether an actor tries to attach to a service before its process has started it. */
  readonly attachesEarly: boolean;
  readonly authentication: 'signed' | 'mac';
  /** The PBFT keys. The first process that needs them generates them from the run's randomness. */
  keys?: KeySet;
}

/** What an operation can use inside a process. */
export interface Caller<Handle> {
  readonly handle: Handle;
  readonly owner: System | Context;
  readonly settings: Settings;
  /** The options for each call of the service. The signal aborts after the timeout, and sometimes before it. */
  readonly options: { readonly timeout: number; readonly signal: AbortSignal };
  sleep(delay: number): Promise<void>;
}

/** The outcome of an operation, as a history records it: `fail` had no effect, and `info` may have one. */
export type Result<T> =
  | { readonly type: 'ok'; readonly value: T }
  | { readonly type: 'fail' | 'info'; readonly code: string; readonly message: string };

type Argument<F> = F extends (caller: never, argument: infer A) => unknown ? A : never;
type Output<F> = F extends (...parameters: never[]) => infer R ? Awaited<R> : never;

/** One client of a service. It runs outside the processes, and makes one call at a time. */
export interface Client<Operations> {
  readonly id: number;
  /** The processes that run the service. */
  readonly processes: readonly string[];
  /** The member that the run replaces, which is out of its group meanwhile. */
  readonly replaced: string | undefined;
  /** Whether the run has a rolling restart, and no faults. */
  readonly isPlanned: boolean;
  /** The virtual time. */
  readonly now: number;
  /** Performs an operation in a random process, or with `isSameProcess` in that of the previous call. */
  call<K extends keyof Operations & string>(
    name: K,
    argument: Argument<Operations[K]>,
    isSameProcess?: boolean,
  ): Promise<Result<Output<Operations[K]>>>;
  /** Repeats an operation until it succeeds with an accepted value. The run fails if that takes too long. */
  until<K extends keyof Operations & string>(
    name: K,
    argument: Argument<Operations[K]>,
    isAccepted?: (value: Output<Operations[K]>) => boolean,
  ): Promise<Output<Operations[K]>>;
  /** Returns the next number of a sequence that all clients of the service share, from 1. */
  nextId(): number;
  choose(label: string, n: number): number;
  pick<const T>(label: string, values: readonly T[]): T;
  sleep(ticks: number): Promise<void>;
  /** Stops a process gracefully, and starts it again. Call it only in `finish`. */
  restart(process: string): Promise<void>;
  /** Kills a random process and starts it again, unless another service relies on the absence of faults. For `finish`. */
  crash(): Promise<void>;
  /** Reports that one of the workload's `sometimes` conditions holds. */
  reach(condition: string): void;
}
