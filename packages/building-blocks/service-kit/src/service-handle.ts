/** The life cycle that every service shares: `start`, `attach`, `status` and `close`. */

import { isRef, optionInvalid, type Ref, System } from '@troupe/actors';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { bindHandle } from './bound-handles.ts';
import { cachedClient } from './client-cache.ts';
import { type ClientHost, type ClientOwner, clientHost, isEntityOwner } from './client-host.ts';
import { type GroupName, watchMembers } from './groups/member-actors.ts';
import { isOwned, Lifetime, type LifetimeHost } from './lifetime.ts';
import { monitorRestored, registerService } from './monitoring/service-monitor.ts';
import type { RequestOptions } from './request-options.ts';
import { releaseStores, restoredIn } from './restored-service.ts';

/** By handle: the system that has started its service. */
const starters = new WeakMap<object, System>();

/** The base of every handle that `start` and `attach` return. */
export abstract class ServiceHandle<Status = unknown> implements AsyncDisposable, Disposable {
  /** The name of the service. */
  readonly name: string;
  readonly #lifetime: Lifetime<LifetimeHost>;

  constructor(lifetime: Lifetime<LifetimeHost>) {
    this.name = lifetime.name;
    this.#lifetime = lifetime;
  }

  /** Reports the state of the service's members. It also answers while they have no quorum. */
  abstract status(options?: RequestOptions): Promise<Status>;

  /**
   * Closes the handle, and stops the members that it started. A handle that entities, saga steps or commit hooks
   * share stays open.
   */
  async close(): Promise<void> {
    if (!this.#lifetime.isShared) await this.#lifetime.close();
  }

  /**
   * Closes the handle. If a system has started the service, this first waits up to `drainTimeout` until the system's
   * actors have no messages left, because those may need the service.
   */
  [Symbol.asyncDispose](): Promise<void> {
    const idle = this.#lifetime.isClosed || isOwned(this) ? undefined : starters.get(this)?.whenIdle();
    if (idle === undefined) return this.close();
    return idle.then((isIdle) => {
      if (!isIdle)
        this.#lifetime.host.log.warn({ name: this.name }, 'closing a service while actors still have messages');
      return this.close();
    });
  }

  /** Begins to close the handle, without waiting. Use `await using` for a handle from `start`. */
  [Symbol.dispose](): void {
    this.close().catch((err: unknown) =>
      this.#lifetime.host.log.warn({ name: this.name, err }, 'a handle failed to close'),
    );
  }
}

/**
 * Runs the start of a service, and lists it in `system.health` and `system.services`. If the start fails, everything that `open` has added to the lifetime is released.
 *
 * @throws (rejects) the errors of `open`
 */
export async function startService<H extends Pick<ServiceHandle, 'status'>>(
  owner: ClientOwner,
  { protocol, group }: GroupName,
  open: (lifetime: Lifetime) => Promise<H>,
): Promise<H> {
  if (isEntityOwner(owner))
    throw optionInvalid(`the owner of ${protocol}.start`, "a system or an actor's ctx", "an entity's ctx");
  try {
    const lifetime = new Lifetime(clientHost(owner), group);
    const restored = restoredIn(lifetime.host.owner);
    if (restored !== undefined) await releaseStores(restored, group);
    const entry = registerService(lifetime, protocol);
    const handle = await opened(lifetime, open);
    entry.status = (options) => handle.status(options);
    entry.handle = handle;
    if (owner instanceof System) starters.set(handle, owner);
    return handle;
  } catch (error) {
    // A service's actors are named after it. The error about a restored member already has the cause.
    if (!isTroupeError(error, 'TROUPE_NAME_TAKEN') || 'changed' in error.data) throw error;
    const message = `Cannot start '${group}': it already runs in this system. Use ${protocol}.attach, or choose another 'name'.`;
    throw new TroupeError(error.code, message, { data: { ...error.data, cluster: group }, cause: error });
  }
}

/**
 * Opens a handle to a running service. A system gets a new handle from each call. An actor gets the same one until
 * it closes, and each handler of an entity gets a view of the same one. They can therefore attach in every handler.
 *
 * @param variant the definition and the options that distinguish handles to the same service, as JSON values
 * @param isCached gives a system the same handle too, for a released call whose handle needed no closing
 * @throws (rejects) the errors of `open`
 */
export async function attachService<H>(
  owner: ClientOwner,
  { protocol, group, variant, isCached }: GroupName & { readonly variant?: unknown; readonly isCached?: boolean },
  open: (lifetime: Lifetime) => Promise<H>,
): Promise<H> {
  const host = clientHost(owner);
  if (owner instanceof System && isCached !== true) {
    const lifetime = new Lifetime(host, group);
    const handle = await opened(lifetime, open);
    if (handle instanceof ServiceHandle) monitorRestored(lifetime, protocol, handle);
    return handle;
  }
  const handle = await cachedClient(host, JSON.stringify([protocol, group, variant]), (forget) => {
    const lifetime = new Lifetime(host, group, host.sharesHandles);
    lifetime.onClose(forget);
    // The handle outlives the handler that attaches first, and must keep working if that handler is abandoned.
    return isEntityOwner(owner) ? host.detached(() => opened(lifetime, open)) : opened(lifetime, open);
  });
  return handle instanceof ServiceHandle ? bindHandle(owner, handle) : handle;
}

/**
 * Closes an attached handle when its group on this process's threads has been stopped and started again. The handle's
 * sessions and refs belong to the former members, so its owner must attach again.
 */
export function closeWhenReplaced(lifetime: Lifetime, name: GroupName, members: Iterable<Ref<unknown>>): void {
  const { host } = lifetime;
  const known = new Set(members);
  const stopWatching = watchMembers(host, name, (found) => {
    const refs = [...found.values()];
    const isReplaced = refs.length > 0 && !refs.some((ref) => known.has(ref));
    for (const ref of refs) known.add(ref);
    if (isReplaced && !known.values().some((ref) => host.isRemote(ref))) lifetime.close().catch(() => {});
  });
  lifetime.onClose(stopWatching);
}

async function opened<H>(lifetime: Lifetime, open: (lifetime: Lifetime) => Promise<H>): Promise<H> {
  try {
    return await open(lifetime);
  } catch (error) {
    await lifetime.close().catch(() => {});
    throw error;
  }
}

/**
 * Checks that a service's actors run the caller's definition. Across processes, definitions are identified by name.
 *
 * @param option the option that holds the definition
 * @throws TROUPE_OPTION_INVALID
 */
export function mustRunDefinition(
  host: Pick<ClientHost, 'isRemote'>,
  actors: Iterable<Ref<unknown>>,
  option: string,
  { key, name }: { readonly key: string; readonly name: string },
): void {
  for (const ref of actors)
    if (isRef(ref) && (host.isRemote(ref) ? ref.interface.name !== name : ref.interface.key !== key))
      throw optionInvalid(option, `the definition that ${ref} runs, ${ref.interface.key}`, key);
}
