import type { CoreDefinition, CoreProtocol, CoreStart, GroupShape, OwnedRef } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { unwrapRejection } from '../ask-member.ts';
import type { Lifetime } from '../lifetime.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { spawnMember } from './member-actors.ts';
import { type GroupPlan, prepareGroup } from './prepare-group.ts';
import { mustLeaveNoStoreUnused } from './unused-stores.ts';

/** The argument of `startMembers`. */
export interface MembersPlan<S extends GroupShape> extends GroupPlan {
  readonly definition: CoreDefinition<S>;
  /** Returns the options of a member's core. `location` is null for a member in memory. */
  readonly optionsOf: (self: NodeId, location: StoreLocation | null) => CoreStart<S>['options'];
  readonly subscriber?: CoreStart<S>['subscriber'];
  /** Asks a member something that it answers once its store is loaded, without the help of other members. */
  readonly whenLoaded: (member: OwnedRef<CoreProtocol<S>>, options: { readonly timeout: number }) => Promise<unknown>;
}

/** How long a member may take to load its store. @units milliseconds */
const LOAD = { timeout: 60_000 } as const;

/**
 * Prepares the stores of this process's members, spawns the members and waits until they have loaded their stores. They
 * stop when the lifetime closes.
 *
 * @throws (rejects) the errors of `prepareGroup`, of `spawn` and of a member's storage
 */
export async function startMembers<S extends GroupShape>(
  lifetime: Lifetime,
  plan: MembersPlan<S>,
): Promise<Map<NodeId, OwnedRef<CoreProtocol<S>>>> {
  const { host } = lifetime;
  const { protocol, group, placement, definition, subscriber } = plan;
  await mustLeaveNoStoreUnused(host, plan);
  const prepared = lifetime.own(await prepareGroup(host, plan));
  const spawned: AsyncDisposable[] = [];
  // Members stop concurrently. Otherwise the remaining ones would elect a new leader.
  lifetime.own({
    [Symbol.asyncDispose]: async () => void (await Promise.all(spawned.map((ref) => ref[Symbol.asyncDispose]()))),
  });
  const starting = [...placement.local].map(async ([self, node]) => {
    const start = { group, options: plan.optionsOf(self, prepared.locate(self)), ...(subscriber && { subscriber }) };
    const where = { protocol, node, isClustered: placement.isClustered };
    const ref = await spawnMember(host, definition, start, where);
    spawned.push(ref);
    await host
      .detached(() => plan.whenLoaded(ref, LOAD))
      .catch((error: unknown) => Promise.reject(unwrapRejection(error)));
    return [self, ref] as const;
  });
  // A member that is still spawning when another fails would be left running.
  await Promise.allSettled(starting);
  return new Map(await Promise.all(starting));
}
