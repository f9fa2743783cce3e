/** Starts a group of actors that run the same core. */

import type { NodeId } from '@troupe/protocol';
import type { ActorType } from '../definition/actor-type.ts';
import { mustBeObject, mustHaveOnly, optionInvalid } from '../diagnostics/option.ts';
import type { SpawnOptions } from '../lifecycle/spawn-options.ts';
import { isRef, type OwnedRef, type Ref } from '../send/ref.ts';
import { kindIndex } from '../send/send.ts';
import { type CoreSubscriber, runnerOf } from '../snapshot/core-record.ts';
import type { CoreDefinition, CoreProtocol, CoreStart, GroupShape } from './define-core.ts';
import { memberName } from './peer-table.ts';

/** Options of `spawnGroup`. */
export interface GroupOptions<S extends GroupShape> {
  /** The name of the group, which must be unique in the system. Members are named `group/id`. */
  readonly group: string;
  /** The spawn options of each member, such as its node, by member id. */
  readonly members: Readonly<Record<string, Omit<SpawnOptions, 'name'>>>;
  /** The core's options, without `self` and `nodes`, which are added for each member. */
  readonly options: Omit<S['Options'], 'self' | 'nodes'>;
  /** An actor that receives the indications of all members. */
  readonly subscriber?: Ref<CoreSubscriber<S>>;
}

const GROUP: { readonly [K in keyof Required<GroupOptions<GroupShape>>]: true } = {
  group: true,
  members: true,
  options: true,
  subscriber: true,
};

/**
 * Spawns all members of a group, and resolves with their refs by member id. If any spawn fails, the other members are
 * stopped.
 *
 * @param spawner The system, or the context of the actor that should supervise the members.
 * @throws (rejects) TROUPE_CORE_OPTIONS if the core rejects the options.
 * @throws (rejects) TROUPE_UNKNOWN_HANDLER if the subscriber has no `indication` handler.
 * @throws (rejects) Any error of `spawn`.
 * @example
 * ```ts
 * const members = await spawnGroup(system, EchoNode, {
 *   group: 'echo',
 *   members: { a: { node: 'n1' }, b: { node: 'n2' } },
 *   options: {},
 * });
 * for (const member of members.values()) console.log(await member.ask.request('hello'));
 * ```
 */
export async function spawnGroup<S extends GroupShape>(
  spawner: {
    spawn(
      definition: CoreDefinition<S>,
      start: CoreStart<S>,
      options: SpawnOptions,
    ): Promise<OwnedRef<CoreProtocol<S>>>;
  },
  definition: CoreDefinition<S>,
  of: GroupOptions<S>,
): Promise<ReadonlyMap<NodeId, OwnedRef<CoreProtocol<S>>>> {
  mustHaveOnly('a group', of, Object.keys(GROUP));
  const { group, members, options, subscriber } = of;
  if (typeof group !== 'string' || group === '') throw optionInvalid('group', 'a non-empty string', group);
  mustBeObject('the members of a group', members);
  if (isRef(subscriber)) kindIndex(subscriber, 'tell', 'indication');
  const nodes = Object.keys(members) as NodeId[];
  for (const self of nodes)
    runnerOf(definition as unknown as ActorType | undefined)?.checkOptions({ ...options, self, nodes });
  const spawned = nodes.map(async (self) => {
    const start = { group, options: { ...options, self, nodes }, ...(subscriber && { subscriber }) } as CoreStart<S>;
    return [self, await spawner.spawn(definition, start, { ...members[self], name: memberName(group, self) })] as const;
  });
  const outcomes = await Promise.allSettled(spawned);
  const started = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
  const failed = outcomes.find((outcome) => outcome.status === 'rejected');
  if (failed === undefined) return new Map(started);
  // Stop the members that started. They would wait forever for the missing one, and keep their names.
  await Promise.all(started.map(([, member]) => member[Symbol.asyncDispose]()));
  throw failed.reason;
}
