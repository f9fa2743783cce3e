import { hash } from 'node:crypto';
import { resolve } from 'node:path';
import { memberName, mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { isTroupeError, type NodeId, TroupeError } from '@troupe/protocol';
import { type ClientOwner, clientHost, locationOf } from '@troupe/replication';
import { ATTACH_OPTIONS, type AttachOptions, open, prepare } from './attach.ts';
import { serviceError } from './errors.ts';
import type { PbftHandle } from './handle.ts';
import { generateKeys, type KeySet, keysFor } from './keys.ts';
import type { ReplicaOptions, ReplicaRef, StoreOptions } from './replica.ts';

/** The options of `start`. */
export interface StartOptions<Command, Query, Result, Answer>
  extends Omit<AttachOptions<Command, Query, Result, Answer>, 'keys'> {
  /** The nodes that each run a replica of the same name, or the node of each replica: `{ a: 'n1', b: 'n2', … }`. */
  readonly nodes: readonly string[] | Readonly<Record<string, string>>;
  /** `'memory'`, or the directory in which `bootstrap` has created the stores. */
  readonly storage: 'memory' | { readonly directory: string };
  /** The keys of all replicas and of a client. Required on disk. @default a new key set */
  readonly keys?: KeySet;
  /** Allows another machine or machine version to continue from the stores. @default false */
  readonly acceptMachine?: boolean;
}

/** A replica that keeps failing is restarted with growing delays, so that it does not end the system. */
const BACKOFF = { min: 1_000, max: 30_000, factor: 2, jitter: 0.2 } as const;

/**
 * Starts a group of replicas and returns a handle to it. Closing the handle stops the group. If one replica cannot
 * start, none is left running.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_CORE_OPTIONS, TROUPE_PBFT_TOO_FEW_REPLICAS, TROUPE_PBFT_KEYS_…,
 * TROUPE_PBFT_STORE_MISSING, TROUPE_PBFT_FOREIGN_STORE, TROUPE_PBFT_OTHER_MACHINE, TROUPE_STORAGE_…, and the errors of `spawn`
 * @example
 * ```ts
 * await using system = await createSystem({ nodes: 4 });
 * await using handle = await pbft.start(system, { machine: Store, nodes: ['n1', 'n2', 'n3', 'n4'], storage: 'memory' });
 * await handle.propose({ kind: 'put', key: 'colour', value: 'blue' });
 * ```
 */
export async function start<Command, Query, Result, Answer>(
  owner: ClientOwner,
  options: StartOptions<Command, Query, Result, Answer>,
): Promise<PbftHandle<Command, Query, Result, Answer>> {
  const host = clientHost(owner);
  mustBeObject('the options of pbft.start', options);
  mustHaveOnly('pbft.start', options, [...ATTACH_OPTIONS, 'nodes', 'storage', 'acceptMachine']);
  const placement = placementOf(options.nodes);
  const directory = directoryOf(options);
  const { machine, keys = generateKeys({ nodes: [...placement.keys()] }), acceptMachine = false } = options;
  if (typeof acceptMachine !== 'boolean') throw optionInvalid('acceptMachine', 'true or false', acceptMachine);
  const { shared, group, clientKeys } = prepare({ ...options, keys });
  for (const self of placement.keys()) keysFor(keys, 'replicas', self);
  if (placement.size !== group.nodes.length)
    throw optionInvalid(
      'nodes',
      `the replicas of the key set (${group.nodes.join(', ')})`,
      [...placement.keys()].join(', '),
    );
  const storeOf = (self: NodeId): StoreOptions | undefined =>
    directory === undefined
      ? undefined
      : {
          location: locationOf(directory, group.group, self),
          keys: hash('sha256', keys.replicas.map(({ signing }) => signing).join(), 'base64url'),
          machine: machine.version,
          acceptMachine,
        };
  return await open(host, group, clientKeys, async (subscriber, owned) => {
    const spawning = group.nodes.map(async (self): Promise<[NodeId, ReplicaRef]> => {
      const own = { self, keys: keysFor(keys, 'replicas', self), store: storeOf(self) };
      const replica: ReplicaOptions = { ...shared, ...own, persistence: directory !== undefined };
      const where = { node: placement.get(self) as string, name: memberName(group.group, self), backoff: BACKOFF };
      const ref = await host.spawn(machine.core, { group: group.group, options: replica, subscriber }, where);
      owned.push(ref);
      // The first reply comes after the store is loaded.
      await ref.ask.request({ kind: 'status' }, { timeout: 60_000 }).catch(rethrowCause);
      return [self, ref];
    });
    // Wait for all, or a replica that is still spawning when another fails would be left running.
    await Promise.allSettled(spawning);
    return new Map(await Promise.all(spawning));
  });
}

function placementOf(nodes: StartOptions<never, never, unknown, unknown>['nodes']): ReadonlyMap<NodeId, string> {
  if (typeof nodes !== 'object' || nodes === null)
    throw optionInvalid('nodes', "node names, or the node of each replica: { a: 'n1', … }", nodes);
  const entries = Array.isArray(nodes) ? nodes.map((name) => [name, name]) : Object.entries(nodes);
  const placement = new Map(entries as [NodeId, string][]);
  if (placement.size < entries.length) throw optionInvalid('nodes', 'distinct names', nodes);
  return placement;
}

/** The path is resolved now, because a replica may restart after the working directory has changed. */
function directoryOf<Command, Query, Result, Answer>({
  storage,
  keys,
  machine,
}: StartOptions<Command, Query, Result, Answer>): string | undefined {
  if (storage === 'memory') return undefined;
  if (typeof storage?.directory !== 'string' || storage.directory === '')
    throw optionInvalid('storage', "'memory' or { directory }", storage);
  mustHaveOnly('storage', storage, ['directory']);
  if (keys === undefined)
    throw serviceError(
      'TROUPE_PBFT_KEYS_MISSING',
      'A group on disk needs the same keys at every start. Run `npx troupe pbft keygen`, and pass `keys: await readKeys(directory)`.',
    );
  return machine?.settings?.openVolume === undefined ? resolve(storage.directory) : storage.directory;
}

/** A replica that could not load its store rejects requests, and names the cause's code in `data`. */
function rethrowCause(error: unknown): never {
  if (!isTroupeError(error, 'TROUPE_REFUSED') || typeof error.data['code'] !== 'string') throw error;
  const { code, ...data } = error.data;
  throw new TroupeError(code as `TROUPE_${string}`, error.message, { data, cause: error });
}
