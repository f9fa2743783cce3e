/** What the handles of all services on entities share. */

import { System } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import {
  type BackupSource,
  type ClientOwner,
  checkRequestOptions,
  clientHost,
  type Lifetime,
  limitedCall,
  type MemberGroup,
  ReplicatedHandle,
  type RequestOptions,
  unsupported,
} from '@troupe/service-kit';
import { decodeValue } from '../data/values.ts';
import { stopped } from '../errors.ts';
import { type Namespace, partOf } from '../namespaces.ts';
import type { CoordinatorMessage, Description, KeysPage, NodeLoad } from '../routing/protocol.ts';
import { Router } from '../routing/router.ts';
import { CoordinatorLink } from '../sharding/coordinator-link.ts';
import { ShardHost } from '../sharding/shard-host.ts';
import type { OpenEntityStore } from '../store/entity-store.ts';
import { StagingLink } from '../store/postgres-staging.ts';

/** The base of a handle to the entity service of a namespace. It has the status, backups and member changes. */
export abstract class EntityServiceHandle extends ReplicatedHandle<ReadonlyMap<string, NodeLoad | Error>> {
  readonly #lifetime: Lifetime;
  readonly #namespace: Namespace;

  /** @internal */
  constructor(lifetime: Lifetime, namespace: Namespace) {
    super(lifetime);
    this.#lifetime = lifetime;
    this.#namespace = namespace;
  }

  /** Returns the number of active entities and of shards on each node of this process, or the error from asking it. */
  status(options: RequestOptions = {}): Promise<ReadonlyMap<string, NodeLoad | Error>> {
    return this.askCoordinator(`${this.name}.status`, options, (timeout) => ({
      op: 'entity-status',
      timeout: Math.min(1_000, timeout / 2),
    }));
  }

  /**
   * @internal Lists the saved states of a type by key, without activating or migrating an entity. It leaves out the records
   * that it cannot read. The timeout applies to each page.
   */
  protected async *states<S>(
    type: string,
    options: RequestOptions,
    first?: string,
  ): AsyncIterable<readonly [key: string, state: S]> {
    const kernel = kernelOf(this.#lifetime.host.owner);
    const next = (after: string | undefined): Promise<KeysPage> =>
      this.askCoordinator(`${this.name}.list`, options, () => ({ op: 'entity-states', type, after }));
    for (let page = await next(first); page.last !== undefined; page = await next(page.last))
      for (const [index, key] of page.keys.entries())
        yield [key, decodeOn(kernel, this.#namespace, page.states?.[index] as Uint8Array) as S];
  }

  /**
   * Makes every member of a Raft store replace its log with a snapshot, so that `troupe compact` removes erased data. It
   * does nothing on other stores. The timeout applies to each member.
   */
  async trimLog(options: RequestOptions = {}): Promise<void> {
    checkRequestOptions(`${this.name}.trimLog`, options);
    await this.#store('trim the log of').trimLog?.(options);
  }

  /** @internal */
  protected async askCoordinator<T>(
    what: string,
    options: RequestOptions,
    message: (timeout: number) => CoordinatorMessage,
  ): Promise<T> {
    const { host, isClosed } = this.#lifetime;
    if (isClosed) throw stopped();
    return await limitedCall(host, what, options, (timeout) => ask<T>(host.owner, this.#namespace, message(timeout)));
  }

  /** @internal */
  protected backupSource(): BackupSource {
    const { backup } = this.#store('back up');
    if (backup !== undefined) return backup;
    throw unsupported(this.name, 'back up', 'its store is in memory, or is a custom one');
  }

  /** @internal */
  protected async memberGroups(): Promise<readonly MemberGroup[]> {
    const { group } = this.#store('change the members of');
    if (group !== undefined) return [group];
    throw unsupported(this.name, 'change the members of', 'their store does not run on Raft');
  }

  #store(action: string): Pick<OpenEntityStore, 'backup' | 'group' | 'trimLog'> {
    const { host, isClosed } = this.#lifetime;
    if (isClosed) throw stopped();
    if (host.node !== 'main')
      throw unsupported(this.name, action, 'the store is open on the main thread. Call it there');
    return partOf(kernelOf(host.owner), CoordinatorLink, this.#namespace).coordinator?.store as OpenEntityStore;
  }
}

/** Returns the kernel of the node that a system, an actor or an entity runs on. */
export function kernelOf(client: ClientOwner): BareKernel {
  const { owner } = clientHost(client);
  return (owner instanceof System ? owner : owner.cell).kernel;
}

/** Decodes the result of `encodeValue`. */
export const decodeOn = (kernel: BareKernel, namespace: Namespace, bytes: Uint8Array): unknown =>
  decodeValue(bytes, partOf(kernel, ShardHost, namespace).refs);

/** Resolves with the name and the definitions of a namespace's service in this process, or undefined if it is not running. */
export async function describeNamespace(owner: ClientOwner, namespace: Namespace): Promise<Description | undefined> {
  const running = await ask<Description | undefined>(owner, namespace, { op: 'entity-describe' }).catch(
    () => undefined,
  );
  partOf(kernelOf(owner), StagingLink, namespace).target = running?.staging;
  return running;
}

/** Whether a namespace's service, or its system, has begun to stop. Work that fails from then on may have failed for that reason. */
export const isStopping = (owner: ClientOwner, namespace: Namespace): boolean =>
  partOf(kernelOf(owner), Router, namespace).isStopping;

const ask = <T>(owner: ClientOwner, namespace: Namespace, message: CoordinatorMessage): Promise<T> =>
  partOf(kernelOf(owner), Router, namespace).coordinator.call(0, message) as Promise<T>;
