/** Starts the orchestrators of a saga, and connects to running ones. */
import { resolve } from 'node:path';
import { mustHaveOnly, type OwnedRef, optionInvalid, type System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { start as startRaft } from '@troupe/raft/service';
import {
  type ClientHost,
  type ClientOwner,
  cachedClient,
  clientHost,
  mustBeName,
  PLACEMENT_OPTIONS,
  type PlacementOptions,
  pickPlacement,
  placementOf,
  spawnReachable,
} from '@troupe/service-kit';
import type { CandidateSetup } from './candidate.ts';
import { Connection, type OrchestratorRef, orchestratorsKey } from './connection.ts';
import type { OrchestratorProtocol, SagaDefinition } from './define-saga.ts';
import { DiskLog } from './disk-log.ts';
import { sagaError } from './errors.ts';
import { SagaHandle } from './handle.ts';
import { SagaLogMachine } from './replicated-log.ts';

/** The options of `connect`. */
export interface ConnectOptions<Data, Env, Results> {
  /** The definition returned by `defineSaga`. */
  readonly saga: SagaDefinition<Data, Env, Results>;
  /**
   * The name of the log, in the system and on disk.
   *
   * @default the definition's name
   */
  readonly name?: string;
}

/**
 * The options of `start`. With `nodes` or `processes`, the log is a Raft group with a member and an orchestrator in each
 * of them. Otherwise there is one orchestrator with a local log, on `node` or on the main thread.
 */
export type StartOptions<Data, Env, Results> = ConnectOptions<Data, Env, Results> &
  PlacementOptions & {
    /** Where the log is kept. A directory is created on first use. `'memory'` loses the sagas when the program ends. */
    readonly storage: 'memory' | { readonly directory: string };
    /**
     * The maximum number of running, compensating and failed sagas.
     *
     * @default 10000
     */
    readonly unfinishedMax?: number;
    /**
     * How many completed and compensated sagas are kept. Their ids are deduplicated for that long.
     *
     * @default 10000
     */
    readonly finishedMax?: number;
    /**
     * With a replicated log, how long the active orchestrator may be unresponsive before a standby takes over.
     *
     * @default 5000
     * @units milliseconds
     */
    readonly lease?: number;
  } & (undefined extends Env ? { readonly env?: NoInfer<Env> } : { readonly env: NoInfer<Env> });

/** The handle that `start` returns. It owns the orchestrators of this process. */
export interface Sagas<Data, Results> extends SagaHandle<Data, Results>, AsyncDisposable {
  /** Stops the orchestrators. Attempts in flight are aborted, and the next orchestrator repeats them. */
  close(): Promise<void>;
}

const OPTIONS = ['saga', 'name', 'storage', 'env', 'unfinishedMax', 'finishedMax', 'lease', ...PLACEMENT_OPTIONS];

/**
 * Starts the orchestrator of a saga, which resumes the unfinished sagas in its log.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_SAGA_DEFINITION_CHANGED, TROUPE_SAGA_RECORD_MALFORMED,
 * TROUPE_STORAGE_…, and the errors of `spawn` and `raft.start`
 * @example
 * ```ts
 * await using system = await createSystem({ nodes: ['n1'] });
 * await using signups = await saga.start(system, { saga: Signup, node: 'n1', storage: { directory: 'data/signups' } });
 * const { status } = await signups.run({ email: 'ann@example.com' });
 * ```
 */
export async function start<Data, Env, Results>(
  system: System,
  options: StartOptions<Data, Env, Results>,
): Promise<Sagas<Data, Results>> {
  mustHaveOnly('saga.start', options, OPTIONS);
  const host = clientHost(system);
  const name = nameOf(options);
  const { saga, storage, env, unfinishedMax = 10_000, finishedMax = 10_000, lease = 5_000 } = options;
  for (const [option, value] of Object.entries({ unfinishedMax, finishedMax, lease }))
    if (!Number.isSafeInteger(value) || value < 1) throw optionInvalid(option, 'a positive integer', value);
  if (storage !== 'memory') {
    if (typeof storage !== 'object') throw optionInvalid('storage', "'memory' or { directory }", storage);
    mustHaveOnly('storage', storage, ['directory']);
    mustBeName('storage.directory', storage.directory);
  }

  await using resources = new AsyncDisposableStack();
  const logs = await prepareLog(system, name, options, lease, resources);
  const offer = orchestratorsKey(host, name, options.processes !== undefined);
  const refs: OwnedRef<OrchestratorProtocol>[] = [];
  for (const [node, log] of logs) {
    const setup: CandidateSetup = { name, log, env, unfinishedMax, finishedMax };
    // A restart would silently forget the sagas in memory.
    const restart = log === 'memory' ? 'temporary' : 'transient';
    const spawning = spawnReachable(host, saga.actor, setup, { node, offer, restart, name: `${offer}/${refs.length}` });
    refs.push(resources.use(await spawning.catch((error: unknown) => Promise.reject(explainNameTaken(error, name)))));
  }
  await Promise.all(refs.map((ref) => ref.ask.ready(undefined, { timeout: Infinity })));
  const connection = resources.adopt(new Connection(host, name, offer, refs), (opened) => opened.close());
  const owned = resources.move();
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => (closing ??= owned.disposeAsync());
  return Object.assign(new SagaHandle<Data, Results>(connection), { close, [Symbol.asyncDispose]: close });
}

/**
 * Returns a handle to sagas that are already running, from any actor, thread or process. The handle is cached and ends
 * with its owner, so an actor can call this in every handler and has nothing to close.
 *
 * @param owner A system, or an actor's `ctx`.
 * @throws (rejects) TROUPE_SAGA_NOT_RUNNING, TROUPE_OPTION_INVALID
 */
export async function connect<Data, Env, Results>(
  owner: ClientOwner,
  options: ConnectOptions<Data, Env, Results>,
): Promise<SagaHandle<Data, Results>> {
  mustHaveOnly('saga.connect', options, ['saga', 'name']);
  const host = clientHost(owner);
  const name = nameOf(options);
  return await cachedClient(host, `saga/${name}`, () => open<Data, Results>(host, name));
}

async function open<Data, Results>(host: ClientHost, name: string): Promise<SagaHandle<Data, Results>> {
  for (const isClustered of [false, true]) {
    const key = orchestratorsKey(host, name, isClustered);
    const refs = (await host.find(key)) as readonly OrchestratorRef[];
    if (refs.length > 0) return new SagaHandle(new Connection(host, name, key, refs));
  }
  const message = `No orchestrator of the sagas '${name}' is running. Call saga.start first, or check the name.`;
  throw sagaError('TROUPE_SAGA_NOT_RUNNING', message, { name });
}

/** Creates or starts the log. Returns the node of each local orchestrator, with the location of its log. */
async function prepareLog(
  system: System,
  name: string,
  { storage, ...options }: PlacementOptions & { readonly storage: 'memory' | { readonly directory: string } },
  lease: number,
  resources: AsyncDisposableStack,
): Promise<(readonly [node: string, log: CandidateSetup['log']])[]> {
  const host = clientHost(system);
  if (options.nodes === undefined && options.processes === undefined) {
    const { node = host.node } = options;
    if (storage === 'memory') return [[node, 'memory']];
    const directory = resolve(storage.directory);
    await DiskLog.createIfNew(directory, name);
    return [[node, { directory }]];
  }
  const cluster = `saga:${name}`;
  const placement = pickPlacement(options);
  const stores = storage === 'memory' ? storage : { ...storage, create: true };
  resources.use(await startRaft(system, { machine: SagaLogMachine, cluster, storage: stores, ...placement }));
  return [...placementOf(host, placement).local].map(([holder, node]) => [node, { cluster, holder, lease }]);
}

function nameOf({ saga, name = saga?.name }: { saga: { name: string; actor: unknown }; name?: string }): string {
  if (saga?.actor === undefined) throw optionInvalid('saga', 'a definition returned by defineSaga', saga);
  mustBeName('name', name);
  return name;
}

function explainNameTaken(error: unknown, name: string): unknown {
  if (!isTroupeError(error, 'TROUPE_NAME_TAKEN')) return error;
  error.message = `The sagas '${name}' already run in this system. Use saga.connect, or choose another 'name'.`;
  return error;
}
