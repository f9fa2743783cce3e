/** Starts a store, and changes its members. */
import { optionInvalid, type System } from '@troupe/actors';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { clientHost, type RequestOptions, spawnReachable } from '@troupe/service-kit';
import { createRing } from '../index.ts';
import { DhtDirectory, directoryKey, directoryName } from './actors.ts';
import { type Connection, connectionTo } from './connection.ts';
import { VOTERS_MAX } from './control-group.ts';
import { Controller } from './controller.ts';
import { DhtHandle } from './handle.ts';
import {
  type MemberOptions,
  type Merge,
  mustBeRunning,
  placedMember,
  type StartOptions,
  storeSettings,
} from './options.ts';
import type { RebalanceProgress } from './rebalancer.ts';
import { StoreDirectory } from './store-directory.ts';

/** The options of `join`, `leave`, `remove` and `rebalanced`. They wait without a time limit by default. */
export interface ChangeOptions extends RequestOptions {
  /** Called after each transferred chunk. */
  readonly onProgress?: (progress: RebalanceProgress) => void;
}

/**
 * Starts a replicated key-value store with one member on each listed node. With `storage: { directory }`, it creates the
 * store on first use and reopens it afterwards. If a member cannot start, nothing is left running.
 *
 * With `processes`, each process of a cluster that makes this call runs one member, and needs a directory of its own.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_DHT_INVALID, TROUPE_DHT_DUPLICATE_MEMBER, TROUPE_NAME_TAKEN; on disk
 * also TROUPE_DHT_FOREIGN_DIRECTORY, TROUPE_DHT_WRONG_RING and the errors of the storage
 * @example
 * await using system = await createSystem({ nodes: 3 });
 * await using store = await start<string>(system, { nodes: ['n1', 'n2', 'n3'] });
 * await store.put('greeting', 'hello');
 * console.log(await store.get('greeting'));
 */
export async function start<V = unknown>(system: System, options: StartOptions<V>): Promise<DhtStore<V>> {
  if (typeof system?.whenUp !== 'function') throw optionInvalid('the first argument of dht.start', 'a system', system);
  const settings = storeSettings(options, system);
  const { name, nodes, directory: path, firstRing, process } = settings;
  for (const [id, node] of nodes) mustBeRunning(system, id, node);
  const host = clientHost(system);
  const spawn = { node: host.node, name: directoryName(name) };
  const directory = await (process === undefined
    ? system.spawn(DhtDirectory, name, spawn)
    : spawnReachable(host, DhtDirectory, name, { ...spawn, offer: directoryKey(name) })
  ).catch((error: unknown) => Promise.reject(explainNameTaken(error, name)));
  let controller: Controller | undefined;
  try {
    const voters = process === undefined ? [...nodes.keys()].slice(0, VOTERS_MAX) : [];
    const files = path === undefined ? undefined : await StoreDirectory.open(path, firstRing.layout, voters);
    controller = new Controller(system, settings, files, directory);
    await controller.start();
    const merge = typeof options.conflicts === 'function' ? options.conflicts : undefined;
    return new DhtStore(await connectionTo(system, name), merge, controller);
  } catch (error) {
    await (controller?.close() ?? directory[Symbol.asyncDispose]());
    throw error;
  }
}

/** The handle that `start` returns. It can also change the members and stop the store. */
export class DhtStore<V = unknown> extends DhtHandle<V> implements AsyncDisposable {
  readonly #connection: Connection;
  readonly #controller: Controller;
  #closing: Promise<void> | undefined;

  /** @internal */
  constructor(connection: Connection, merge: Merge<V> | undefined, controller: Controller) {
    super(connection, merge);
    this.#connection = connection;
    this.#controller = controller;
  }

  /**
   * Starts a new member, and resolves when it has received its share of the keys. The store keeps serving meanwhile.
   * A store across processes rejects this call, because a process joins by calling `start`.
   *
   * @throws (rejects) TROUPE_DHT_DUPLICATE_MEMBER, TROUPE_DHT_FOREIGN_DIRECTORY, TROUPE_DHT_UNAVAILABLE
   */
  async join(member: string | MemberOptions, options: ChangeOptions = {}): Promise<RebalanceProgress> {
    const placed = placedMember(member, this.#controller.isOnDisk);
    // Rejects a bad weight or zone before anything is started.
    createRing(this.ring.layout, [placed]);
    return await this.#change('join', options, () => this.#controller.join(placed));
  }

  /**
   * Hands a running member's keys to the others, then stops the member and deletes its files.
   *
   * @throws (rejects) TROUPE_DHT_NOT_MEMBER, TROUPE_DHT_UNAVAILABLE; TROUPE_DHT_INVALID for the last member
   */
  async leave(id: string, options: ChangeOptions = {}): Promise<RebalanceProgress> {
    return await this.#change('leave', options, () => this.#controller.submit({ kind: 'leave', id }));
  }

  /**
   * Removes a member that will not come back, and restores its replicas from the other members. Its files are kept.
   *
   * @throws (rejects) as `leave` does
   */
  async remove(id: string, options: ChangeOptions = {}): Promise<RebalanceProgress> {
    return await this.#change('remove', options, () => this.#controller.remove(id));
  }

  /** Resolves when no member is joining, leaving or being refilled after a crash. Every member must be up or removed. */
  async rebalanced(options: ChangeOptions = {}): Promise<RebalanceProgress> {
    return await this.#change('rebalanced', options, (isAbandoned) => this.#untilAllActive(isAbandoned));
  }

  /** Waits for this handle's operations in flight, then stops the members. In-memory data is lost. */
  close(): Promise<void> {
    this.#closing ??= this.#connection.close().then(() => this.#controller.close());
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** A member that has just restarted asks for a new ring only after a moment. */
  async #untilAllActive(isAbandoned: () => boolean): Promise<void> {
    while (!isAbandoned()) {
      await this.#controller.settled();
      const { members } = await this.status();
      if (members.values().every((status) => !(status instanceof Error) && status.role === 'active')) return;
      await this.#connection.host.sleep(POLL_DELAY);
    }
  }

  #change(
    method: string,
    options: ChangeOptions,
    begin: (isAbandoned: () => boolean) => Promise<void>,
  ): Promise<RebalanceProgress> {
    const { rebalancer } = this.#controller;
    const work = async (isAbandoned: () => boolean): Promise<RebalanceProgress> => {
      const { onProgress = () => {} } = options;
      if (typeof onProgress !== 'function') throw optionInvalid('onProgress', 'a function', onProgress);
      const listener = (progress: RebalanceProgress): void => {
        try {
          if (!isAbandoned()) onProgress(progress);
        } catch (err) {
          this.#connection.host.log.error({ err }, 'an onProgress callback threw');
        }
      };
      rebalancer.listeners.add(listener);
      try {
        await begin(isAbandoned);
        await this.#controller.settled();
        return rebalancer.progress;
      } finally {
        rebalancer.listeners.delete(listener);
      }
    };
    return this.limited(method, options, work, ['onProgress']);
  }
}

/** In milliseconds. */
const POLL_DELAY = 20;

function explainNameTaken(error: unknown, store: string): unknown {
  if (!isTroupeError(error, 'TROUPE_NAME_TAKEN')) return error;
  const message = `A store named '${store}' is already running. Use connect(), or give this one another name.`;
  return new TroupeError(error.code, message, { data: { store }, cause: error });
}
