/** Migrates all entities of a definition. It keeps no progress of its own, because each record shows its version. */

import type { BareKernel } from '@troupe/actors/host';
import { isTroupeError } from '@troupe/protocol';
import { isTransient, nextPause } from '@troupe/protocol/internal';
import { type Lifetime, type RequestOptions, unsupported } from '@troupe/service-kit';
import type { EntityType } from '../definition/define-entity.ts';
import { entityError, nameOf, stopped } from '../errors.ts';
import type { KeysPage } from '../routing/protocol.ts';
import { routerFor } from '../routing/router.ts';

/** Options of `entities.migrate`. */
export interface MigrateOptions extends RequestOptions {
  /** How long one entity with all its items may take, and each read of the store, in milliseconds. @default 60000 */
  readonly timeout?: number;
  /** Called after each page of keys, with the number of entities migrated so far and the last key that was examined. */
  readonly onProgress?: (progress: { readonly migrated: number; readonly key: string }) => void;
}

/** The bounds on the delay before a call is repeated after a crash or an outage, in milliseconds. */
const RETRY = { min: 20, max: 1_000 } as const;
/** The most keys that an error lists. */
const FAILED_KEYS_MAX = 100;

interface Sweep {
  readonly lifetime: Lifetime;
  readonly kernel: BareKernel;
  readonly type: Pick<EntityType, 'name' | 'version'>;
  /** Reads a page of the keys whose records have another version. */
  readonly outdated: (after: string | undefined, limits: RequestOptions) => Promise<KeysPage>;
}

/** Resolves with the number of entities that were migrated. */
export async function sweep({ lifetime, kernel, type, outdated }: Sweep, options: MigrateOptions): Promise<number> {
  const { timeout = 60_000, signal, onProgress } = options;
  const { host } = lifetime;
  async function retrying<T>(call: (timeout: number) => Promise<T>): Promise<T> {
    const deadline = host.now() + timeout;
    for (let delay: number = RETRY.min; ; delay = nextPause(RETRY, delay)) {
      if (lifetime.isClosed) throw stopped();
      try {
        return await call(Math.max(0, deadline - host.now()));
      } catch (error) {
        if (!isTransient(error) || signal?.aborted || host.isEnded || host.now() + delay >= deadline) throw error;
      }
      await host.sleep(delay);
    }
  }
  const failed: string[] = [];
  let [migrated, failures, cause] = [0, 0, undefined as Error | undefined];
  async function migrate(key: string): Promise<void> {
    const request = { type: type.name, key, kind: null, payload: { op: 'migrate' } };
    try {
      const { value } = await retrying((left) =>
        routerFor(kernel, type.name).call({ ...request, timeout: left }, signal),
      );
      if (value !== type.version) {
        const reason = `the host of ${nameOf(type.name, key)} has version ${value} of the definition, and not ${type.version}. Finish the deployment first`;
        throw unsupported(lifetime.name, 'migrate the entities of', reason);
      }
      migrated++;
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_ENTITY_UNREADABLE')) throw error;
      cause ??= error;
      if (failures++ < FAILED_KEYS_MAX) failed.push(key);
    }
  }
  const next = (after: string | undefined): Promise<KeysPage> =>
    retrying((left) => outdated(after, { timeout: left, ...(signal && { signal }) }));
  for (let page = await next(undefined); page.last !== undefined; page = await next(page.last)) {
    await Promise.all(page.keys.map(migrate));
    onProgress?.({ migrated, key: page.last });
  }
  if (cause === undefined) return migrated;
  const message = `${failures} of ${failures + migrated} entities of ${type.name} could not be migrated. Fix the cause, and call entities.migrate again. ${cause.message}`;
  throw entityError('TROUPE_ENTITY_UNREADABLE', message, { type: type.name, keys: failed.sort(), migrated }, cause);
}
