/** Starts a store, and changes its members. */

import { join } from 'node:path';
import { optionInvalid, type System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import {
  type AddMemberOptions,
  CHANGE_TIMEOUT,
  checkRequestOptions,
  clientHost,
  type MemberChanges,
  type MemberRole,
  mustBeName,
  mustBePlaceable,
  type RequestOptions,
  spawnReachable,
  startService,
} from '@troupe/service-kit';
import { activeMembers, createRing, findMember } from '../index.ts';
import { DhtDirectory, directoryKey, directoryName, groupName } from './actors.ts';
import { connectionTo } from './connection.ts';
import { Controller } from './controller.ts';
import { DhtHandle } from './handle.ts';
import { type Call, HandleCalls } from './handle-calls.ts';
import { departureOf } from './member-list.ts';
import { monitorStore } from './monitor.ts';
import { type MemberOptions, type Merge, placedMember, type StartOptions, storeSettings } from './options.ts';
import type { RebalanceProgress } from './rebalancer.ts';
import { MANIFEST, StoreDirectory } from './store-directory.ts';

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
 * also TROUPE_DHT_FOREIGN_DIRECTORY, TROUPE_DHT_WRONG_RING, TROUPE_GROUP_MISMATCH and TROUPE_STORAGE_…
 * @example
 * await using system = await createSystem({ nodes: 3 });
 * await using store = await start<string>(system, { nodes: ['n1', 'n2', 'n3'] });
 * await store.put('greeting', 'hello');
 * console.log(await store.get('greeting'));
 */
export async function start<V = unknown>(system: System, options: StartOptions<V>): Promise<DhtStore<V>> {
  if (typeof system?.whenUp !== 'function') throw optionInvalid('the first argument of dht.start', 'a system', system);
  const settings = storeSettings(options, system);
  const { name, nodes, storage, process } = settings;
  const merge = typeof options.conflicts === 'function' ? options.conflicts : undefined;
  return await startService(system, groupName(name), async (lifetime) => {
    const { host } = lifetime;
    // A founder that has left a stored ring needs no node.
    const isStored = storage !== 'memory' && (await host.disk.exists(join(storage.directory, MANIFEST)));
    if (!isStored || process !== undefined)
      for (const [id, node] of nodes) mustBePlaceable(clientHost(system), id, node);
    const spawn = { node: host.node, name: directoryName(name) };
    const directory = lifetime.own(
      await (process === undefined
        ? host.spawn(DhtDirectory, name, spawn)
        : spawnReachable(host, DhtDirectory, name, { ...spawn, offer: directoryKey(name) })),
    );
    const files = storage === 'memory' ? undefined : await StoreDirectory.open(lifetime, storage, settings);
    const controller = new Controller(system, settings, files, directory);
    lifetime.own({ [Symbol.asyncDispose]: () => controller.close() });
    await controller.start();
    const connection = await connectionTo(system, name);
    lifetime.defer(() => connection.close());
    const store = new DhtStore(new HandleCalls(lifetime, connection), merge, controller);
    monitorStore(lifetime, store, settings, (timeout) => controller.health(timeout));
    return store;
  });
}

/**
 * The handle that `start` returns. It can also change the members. `close` waits for the system's operations in flight,
 * and then stops the members. In-memory data is lost.
 */
export class DhtStore<V = unknown> extends DhtHandle<V> implements MemberChanges {
  readonly #calls: HandleCalls;
  readonly #controller: Controller;
  readonly #additions = new Map<string, Promise<unknown>>();

  /** @internal */
  constructor(calls: HandleCalls, merge: Merge<V> | undefined, controller: Controller) {
    super(calls, merge);
    this.#calls = calls;
    this.#controller = controller;
  }

  /**
   * Starts a new member, and resolves when it has received its share of the keys. The store keeps serving meanwhile.
   * A join that a crash interrupted can be repeated.
   *
   * A store across processes rejects this call, because a process joins by calling `start`.
   *
   * @throws (rejects) TROUPE_DHT_DUPLICATE_MEMBER, TROUPE_DHT_FOREIGN_DIRECTORY, TROUPE_DHT_UNAVAILABLE
   */
  async join(member: string | MemberOptions, options: ChangeOptions = {}): Promise<RebalanceProgress> {
    const placed = placedMember(member, this.#controller.isOnDisk);
    // Rejects a bad weight or zone before anything is started.
    createRing(this.ring.layout, [placed]);
    const controller = this.#controller;
    return await this.#change(
      'join',
      options,
      () => controller.join(placed),
      () => controller.joined(placed.id),
    );
  }

  /**
   * Hands a running member's keys and vote to the others, then stops the member and deletes its files.
   *
   * @throws (rejects) TROUPE_DHT_NOT_MEMBER, TROUPE_DHT_UNAVAILABLE; TROUPE_DHT_INVALID for the last member
   */
  async leave(id: string, options: ChangeOptions = {}): Promise<RebalanceProgress> {
    return await this.#change(
      'leave',
      options,
      () => this.#controller.leave(id),
      () => this.#controller.departed(id),
    );
  }

  /**
   * Removes a member that will not come back, and restores its replicas from the other members. Its files are kept.
   *
   * @throws (rejects) as `leave` does
   */
  async remove(id: string, options: ChangeOptions = {}): Promise<RebalanceProgress> {
    return await this.#change(
      'remove',
      options,
      () => this.#controller.remove(id),
      () => this.#controller.departed(id),
    );
  }

  /** Resolves when no member is joining, leaving or being refilled after a crash. Every member must be up or removed. */
  async rebalanced(options: ChangeOptions = {}): Promise<RebalanceProgress> {
    return await this.#withProgress('rebalanced', options, async (call) => {
      await this.#untilAllActive(call);
      await this.#controller.settled();
    });
  }

  /** Returns the members. A `'learner'` is still receiving its keys, and a `'voter'` counts for the quorums of its keys. */
  async listMembers(options: RequestOptions = {}): Promise<Map<string, MemberRole>> {
    const { ring } = await this.status(options);
    const owners = ring.members.filter(({ id }) => !ring.lost.includes(id));
    return new Map(activeMembers(ring).map(({ id }) => [id, findMember(owners, id) ? 'voter' : 'learner']));
  }

  /**
   * Resolves when the store has this member, and the member has its keys. On threads, it calls `join` if needed. In a
   * cluster, it waits for the process to start the store. The default timeout is a minute.
   *
   * @throws (rejects) as `join` does, and TROUPE_DHT_ABANDONED
   */
  async addMember(member: string, options: AddMemberOptions = {}): Promise<void> {
    mustBeName('member', member);
    checkRequestOptions('store.addMember', options, ['node']);
    const { node = member, timeout = CHANGE_TIMEOUT, ...limits } = options;
    await this.#calls.limited('store.addMember', { ...limits, timeout }, async (call) => {
      call.mayHaveEffect = true;
      const isListed = findMember(activeMembers(this.ring), member) !== undefined;
      if (!isListed && this.#calls.connection.description.isOnThreads) await this.#add(member, node);
      while (!call.isAbandoned()) {
        const status = (await this.status()).members.get(member);
        if (!(status instanceof Error) && status?.role === 'active' && !status.isOutdated) return;
        await this.#calls.lifetime.host.sleep(MEMBER_POLL_DELAY);
      }
      this.#calls.mustBeOpen();
    });
  }

  /**
   * Calls `leave` for a member that answers, and `remove` for one that does not. The default timeout is a minute.
   *
   * @throws (rejects) as `leave` does; TROUPE_DHT_UNAVAILABLE if some keys would be left without a running replica
   */
  async removeMember(member: string, options: RequestOptions = {}): Promise<void> {
    mustBeName('member', member);
    const status = await this.status(options);
    await this[departureOf(status, member)](member, { ...options, timeout: options.timeout ?? CHANGE_TIMEOUT });
  }

  /** The same as `addMember`, because a member that starts without its files is refilled by the others. */
  replaceMember(member: string, options?: AddMemberOptions): Promise<void> {
    return this.addMember(member, options);
  }

  /** A join continues after `addMember` has timed out, so a repeated call waits for the same join. */
  #add(id: string, node: string): Promise<unknown> {
    const addition = this.#additions.getOrInsertComputed(id, () =>
      this.join({ id, node }).finally(() => this.#additions.delete(id)),
    );
    return addition;
  }

  /** A member that has just restarted asks for a new ring only after a moment. */
  async #untilAllActive({ isAbandoned }: Call): Promise<void> {
    while (!isAbandoned()) {
      await this.#controller.settled();
      const { members } = await this.status();
      if (members.values().every((status) => !(status instanceof Error) && status.role === 'active')) return;
      await this.#calls.lifetime.host.sleep(POLL_DELAY);
    }
    this.#calls.mustBeOpen();
  }

  /** Submits a change, and waits until the keys have moved. */
  #change(
    method: string,
    options: ChangeOptions,
    submit: () => Promise<void>,
    finish?: () => Promise<void>,
  ): Promise<RebalanceProgress> {
    return this.#withProgress(method, options, async (call) => {
      call.mayHaveEffect = true;
      await submit();
      try {
        await this.#controller.settled();
        await finish?.();
      } catch (error) {
        if (isTroupeError(error)) error.kind = 'outcome-unknown';
        throw error;
      }
    });
  }

  #withProgress(
    method: string,
    options: ChangeOptions,
    wait: (call: Call) => Promise<void>,
  ): Promise<RebalanceProgress> {
    const { rebalancer } = this.#controller;
    const work = async (call: Call): Promise<RebalanceProgress> => {
      const { onProgress = () => {} } = options;
      if (typeof onProgress !== 'function') throw optionInvalid('onProgress', 'a function', onProgress);
      const listener = (progress: RebalanceProgress): void => {
        try {
          if (!call.isAbandoned()) onProgress(progress);
        } catch (err) {
          this.#calls.lifetime.host.log.error({ err }, 'an onProgress callback threw');
        }
      };
      rebalancer.listeners.add(listener);
      try {
        await wait(call);
        return rebalancer.progress;
      } finally {
        rebalancer.listeners.delete(listener);
      }
    };
    return this.#calls.limited(`store.${method}`, options, work, ['onProgress']);
  }
}

/** In milliseconds. */
const POLL_DELAY = 20;
const MEMBER_POLL_DELAY = 200;
