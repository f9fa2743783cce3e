import type { CoreDefinition, CoreProtocol, CoreStart, GroupShape, OwnedRef } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { Volume } from '@troupe/storage';
import type { StoreLocation } from '../volumes/location.ts';
import type { GroupPlan } from './prepare-group.ts';

/** The argument of `startMembers`. */
export interface MembersPlan<S extends GroupShape> extends GroupPlan {
  readonly definition: CoreDefinition<S>;
  /** Returns the options of a member's core. `location` is null for a member in memory. */
  readonly optionsOf: (
    self: NodeId,
    location: StoreLocation | null,
  ) => CoreStart<S>['options'] | Promise<CoreStart<S>['options']>;
  readonly subscriber?: CoreStart<S>['subscriber'];
  /** @internal Whether the members' options must not reach the other processes of a cluster. */
  readonly holdsPrivateKeys?: boolean;
  /** @internal Returns the options for a system snapshot, if it must not have all of them. */
  publicOptionsOf?(options: CoreStart<S>['options']): object | undefined;
  /**
   * Whether a group on threads may start with only these members, because the stores of the others are missing,
   * damaged or outdated. By default every member must start.
   */
  readonly canRunWith?: (running: readonly NodeId[], errors: readonly unknown[]) => boolean;
  /** Asks a member something that it answers once its store is loaded, without the help of other members. */
  readonly whenLoaded: (member: OwnedRef<CoreProtocol<S>>, options: { readonly timeout: number }) => Promise<unknown>;
  /** @internal With `record`, returns a number that changes when the member stores something. */
  readonly positionOf?: (member: OwnedRef<CoreProtocol<S>>) => Promise<number>;
  /** @internal Fills a new store for a member whose own is missing, damaged or outdated. The others have started. */
  readonly refill?: ((self: NodeId, volume: Volume) => Promise<void>) | undefined;
  /** @internal Whether the caller lets the members without a usable store join, as `storage.join` asks. */
  readonly handlesJoins?: boolean;
  /** @internal For a protocol that replaces a lost store with an empty one: whether no member has run on this volume. */
  readonly isUnused?: ((volume: Volume) => boolean) | undefined;
}

export const mayJoin = ({ handlesJoins, storage }: Pick<MembersPlan<never>, 'handlesJoins' | 'storage'>): boolean =>
  handlesJoins === true && storage !== 'memory' && storage.join === true;
