/** Creates a system on the calling thread, on worker threads, or in the simulated process that calls it. */

import {
  type CausalityOptions,
  type Cluster,
  type ClusterConnection,
  type ClusterDefinitions,
  type ClusterOption,
  type GivenKernelOptions,
  type Logger,
  type LogLevel,
  mustBeObject,
  mustHaveOnly,
  optionInvalid,
  type System,
  type SystemOptions,
  type SystemSnapshot,
} from '@troupe/actors';
import { currentProcess, type Host, type SystemLauncher } from '@troupe/actors/host';
import type { ComputePoolOptions } from '../compute/pool-options.ts';
import { jsonLogger, LOG_LEVELS } from '../host/log.ts';
import { loadModule, mustNotBeNode } from '../host/node-thread.ts';
import { autoNodeCount, SIMULATED_AUTO_NODES } from '../nodes/auto-nodes.ts';
import { type NodesOption, nodeOptions, ringBytesOption } from '../nodes/node-options.ts';
import { mustBeSupported } from '../runtime/node-version.ts';
import { inlineSystem } from './inline-system.ts';
import { drainOnSigterm } from './process-exit.ts';
import { threadedSystem } from './threaded-system.ts';

/** Options of `createSystem`. */
export interface CreateOptions extends SystemOptions, CausalityOptions, GivenKernelOptions {
  /**
   * Where actors run. `'inline'` runs everything on the calling thread. A number starts that many worker threads, named
   * `n1`, `n2` and so on. An array starts one worker thread for each name or options object. `'auto'` starts one for
   * each CPU core, or fewer if each thread would have less than 128 MiB. It respects a container's limits.
   *
   * @default 'inline'
   */
  readonly nodes?: 'inline' | 'auto' | NodesOption;
  /** A logger with pino's interface. By default, warnings and errors are written to stderr as JSON lines. */
  readonly logger?: Logger;
  /**
   * The minimum level of the default logger.
   *
   * @default 'warn', and the `info` line for each store that is created or restored
   */
  readonly logLevel?: LogLevel;
  /**
   * The size in bytes of each ring buffer between two nodes. It must be a power of two.
   *
   * @default 262144, and less between worker nodes if there are more than eight
   */
  readonly ringBytes?: number;
  /**
   * Options of the thread pool that runs tasks (see `ctx.compute`). By default it has up to one thread per CPU core.
   */
  readonly compute?: ComputePoolOptions;
  /**
   * Whether to drain the system on SIGTERM. The process then exits, unless the application has its own SIGTERM
   * listener. Unless `drainTimeout` is set, the drain waits 3 s for queued messages and takes 6 s in total. A system
   * that runs queue jobs, workflows or sagas is also drained on SIGINT, unless the application listens to SIGINT.
   *
   * @default true
   */
  readonly handleSigterm?: boolean;
  /**
   * A snapshot to restore, with its actors, their mailboxes and the messages that were in flight. The system must have
   * a node for every node name in the snapshot. The application's own asks, streams and watches are not restored.
   */
  readonly restore?: SystemSnapshot;
  /** Makes the system one process of a cluster. Create the value with `troupe/nats` or `troupe/postgres`. */
  readonly cluster?: ClusterOption | undefined;
  /**
   * The definitions and topics that the other processes of the cluster may reach: a list, a module, or the URL of a
   * module that exports them. It has no effect without `cluster`.
   */
  readonly definitions?: ClusterDefinitions;
}

const OPTIONS: { readonly [K in keyof Required<CreateOptions>]: true } = {
  askTimeout: true,
  clock: true,
  cluster: true,
  compute: true,
  definitions: true,
  drainTimeout: true,
  handleSigterm: true,
  logger: true,
  logLevel: true,
  nodes: true,
  restore: true,
  ringBytes: true,
  slowHandler: true,
  slowMessage: true,
  supervision: true,
  trace: true,
};

/** Validates the options that no other component validates. */
function checkOptions(options: CreateOptions): void {
  mustBeObject('the argument of createSystem', options);
  mustHaveOnly('createSystem', options, Object.keys(OPTIONS));
  for (const name of ['supervision', 'compute'] as const)
    if (options[name] !== undefined) mustBeObject(name, options[name]);
  ringBytesOption(options.ringBytes);
  const { handleSigterm, logger, logLevel } = options;
  if (logLevel !== undefined && !LOG_LEVELS.has(logLevel))
    throw optionInvalid('logLevel', `one of ${[...LOG_LEVELS].join(', ')}`, logLevel);
  if (handleSigterm !== undefined && typeof handleSigterm !== 'boolean')
    throw optionInvalid('handleSigterm', 'true or false', handleSigterm);
  // The value is not shown, because it may be a URL with credentials.
  if (options.cluster !== undefined && typeof options.cluster?.connect !== 'function')
    throw optionInvalid('cluster', 'the result of nats() or postgres()', typeof options.cluster);
  if (logger === undefined) return;
  for (const level of LOG_LEVELS)
    if (typeof (logger as Partial<Logger> | null)?.[level] !== 'function')
      throw optionInvalid(
        `logger.${level}`,
        'a function, as in a pino logger',
        (logger as Partial<Logger> | null)?.[level],
      );
}

/** Creates an actor system that is one process of a cluster, so `system.cluster` is defined. */
export function createSystem(
  options: CreateOptions & { readonly cluster: ClusterOption },
): Promise<System & { readonly cluster: Cluster }>;
/**
 * Creates an actor system. The system runs, and keeps the process alive, until it is disposed or drained. In a simulated
 * process (see `defineProcessSimulation`), its nodes, disk and broker are simulated.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_NODE_START, TROUPE_NODE_VERSION, TROUPE_SYSTEM_IN_NODE
 * @throws (rejects) TROUPE_SNAPSHOT_INVALID, TROUPE_SNAPSHOT_MISMATCH, TROUPE_SNAPSHOT_SUSPENDED,
 * TROUPE_DEFINITION_MISSING or TROUPE_MODULE_LOAD if `restore` fails. The new system is then shut down.
 * @throws (rejects) TROUPE_CLUSTER_UNREACHABLE, TROUPE_CLUSTER_AUTH, TROUPE_CLUSTER_NAME_TAKEN, TROUPE_CLUSTER_VERSION
 * or TROUPE_CLUSTER_MISMATCH if it cannot join the `cluster`.
 * @example
 * ```ts
 * import { createSystem } from 'troupe';
 * import { Counter } from './counter.ts';
 *
 * await using system = await createSystem({ nodes: 2 });
 * const counter = await system.spawn(Counter, 0);
 * counter.tell.add(1);
 * console.log(await counter.ask.get());
 * ```
 */
export function createSystem(options?: CreateOptions): Promise<System>;
export async function createSystem(options: CreateOptions = {}): Promise<System> {
  mustBeSupported();
  mustNotBeNode();
  checkOptions(options);
  const hosted = currentProcess();
  if (hosted?.launcher === undefined) return await start(options, realRuntime(options));
  return await hosted.launcher.keepAlive(start(options, simulatedRuntime(options, hosted.host, hosted.launcher)));
}

/** The steps of `createSystem` that differ between a real process and a simulated one. */
interface Runtime {
  connect(cluster: ClusterOption): Promise<ClusterConnection>;
  startSystem(network: ClusterConnection | undefined): System | Promise<System>;
  drainOnSigterm(system: System): void;
}

function realRuntime(options: CreateOptions): Runtime {
  const log = options.logger ?? jsonLogger(options.logLevel, stderrWriter());
  const { nodes = 'inline' } = options;
  return {
    connect: (cluster) => cluster.connect(options.definitions, loadModule),
    startSystem: (network) =>
      nodes === 'inline'
        ? inlineSystem({ ...options, network }, log)
        : threadedSystem({ ...options, network, nodes: nodes === 'auto' ? autoNodeCount() : nodes }, log),
    drainOnSigterm,
  };
}

function simulatedRuntime(options: CreateOptions, host: Host, launcher: SystemLauncher): Runtime {
  const { nodes: chosen = 'inline' } = options;
  const nodes = chosen === 'inline' ? [] : nodeOptions(chosen === 'auto' ? SIMULATED_AUTO_NODES : chosen);
  const load = (url: string): Promise<unknown> => launcher.load(() => loadModule(url));
  return {
    connect: (cluster) => cluster.connect(options.definitions, load, host.broker),
    startSystem: (network) =>
      launcher.startSystem({ ...options, nodes, network, ringBytes: ringBytesOption(options.ringBytes) }),
    drainOnSigterm: (system) => launcher.drainOnSigterm(system),
  };
}

async function start(options: CreateOptions, runtime: Runtime): Promise<System> {
  const network = options.cluster && (await runtime.connect(options.cluster));
  let system: System | undefined;
  try {
    system = await runtime.startSystem(network);
    if (options.restore !== undefined) await system.restore(options.restore);
    if (network !== undefined) await network.join();
  } catch (error) {
    await system?.[Symbol.asyncDispose]();
    await network?.abort();
    throw error;
  }
  if (options.handleSigterm !== false) runtime.drainOnSigterm(system);
  return system;
}

/**
 * Returns a writer that ignores stderr errors, such as a full disk or a closed pipe. Otherwise logging an actor's
 * failure would crash the process.
 *
 * The error listener is added before any node starts. Each worker thread adds its own, and Node would report this one
 * as a leak if it came after ten others.
 */
function stderrWriter(): (line: string) => void {
  if (!process.stderr.listeners('error').includes(ignoreWriteError)) process.stderr.on('error', ignoreWriteError);
  return (line) => void process.stderr.write(line);
}

function ignoreWriteError(): void {}
