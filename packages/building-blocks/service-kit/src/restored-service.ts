/**
 * Lets a service start in a system that was restored from a snapshot, which has the service's actors but not its handle.
 * A member in memory is adopted with its data. Every other actor is replaced, and a member on disk loads its store.
 */
import { type AnyDefinition, type CoreStart, type GroupShape, type Ref, System } from '@troupe/actors';
import { type RestoredActor, RestoredActors, SUPPLY_KEYS } from '@troupe/actors/internal';
import { fingerprint, TroupeError } from '@troupe/protocol';
import type { ClientOwner } from './client-host.ts';

type Restored = RestoredActors['byName'];
type RestoredMember = RestoredActor['member'];

/** Returns the restored actors that no service has taken over, or undefined if there are none. */
export function restoredIn(owner: ClientOwner): Restored | undefined {
  const restored = owner instanceof System ? owner.kernel.use(RestoredActors).byName : undefined;
  return restored?.size === 0 ? undefined : restored;
}

/** Whether an actor is named after the service, or after one of its groups, such as `name.log`. */
export const hasService = (restored: Restored, name: string): boolean =>
  restored.keys().some((key) => ['/', '.'].some((end) => `/${key}/`.includes(`/${name}${end}`)));

/** Returns the options of a restored member of a group, if one is waiting to be taken over. */
export const restoredOptions = (owner: ClientOwner, group: string, self?: string): unknown =>
  restoredIn(owner)
    ?.values()
    .find(({ member }) => member?.group === group && (self === undefined || Object(member.options).self === self))
    ?.member?.options;

/** Stops the restored members of a group that have its stores open. */
export async function releaseStores(restored: Restored, group: string): Promise<void> {
  const onDisk = [...restored].filter(([, { member }]) => member?.group === group && !member.isInMemory);
  for (const [name] of onDisk) restored.delete(name);
  await Promise.all(onDisk.map(([, { ref }]) => ref[Symbol.asyncDispose]()));
}

/**
 * Returns the restored actor to use instead of a new one, or else frees its name if it can be replaced.
 *
 * @throws (rejects) TROUPE_NAME_TAKEN if it is a member in memory with other options. It keeps running.
 */
export async function takeOver(
  system: System,
  restored: Restored,
  definition: AnyDefinition,
  name: string,
  argument: unknown,
): Promise<object | undefined> {
  const actor = restored.get(name);
  if (actor?.ref.interface.key !== definition.key || (await system.whereis<unknown>(name)) !== actor.ref)
    return undefined;
  const { ref, member } = actor;
  if (member?.isInMemory !== true) {
    restored.delete(name);
    return void (await ref[Symbol.asyncDispose]());
  }
  const { options, publicOptions, subscriber } = argument as CoreStart<GroupShape>;
  const comparable = member.lacksPrivateKeys ? (publicOptions ?? options) : options;
  if (fingerprint(comparable) !== fingerprint(member.options)) throw otherOptions(name, member, comparable);
  if (!restored.delete(name)) return undefined;
  if (member.lacksPrivateKeys) supplyKeys(ref, options);
  if (subscriber !== undefined) (ref as unknown as Ref<{ subscribe(to: unknown): void }>).tell.subscribe(subscriber);
  return ref;
}

/** Gives a restored member in memory its options with the private keys. A member that has them ignores that. */
export function supplyKeys(member: object, options: unknown): void {
  (member as Ref<{ request(request: object): void }>).tell.request({ kind: SUPPLY_KEYS, options });
}

function otherOptions(name: string, { group, options: saved }: NonNullable<RestoredMember>, options: unknown): Error {
  const [before, now] = [Object(saved), Object(options)] as [Record<string, unknown>, Record<string, unknown>];
  const changed = Object.keys({ ...before, ...now }).filter(
    (key) => fingerprint(before[key]) !== fingerprint(now[key]),
  );
  const advice = changed.includes('keys')
    ? ' If release 0.5 or earlier generated its keys, the snapshot lacks those of the client.'
    : '';
  return new TroupeError(
    'TROUPE_NAME_TAKEN',
    `Cannot start '${group}': its member ${name} was restored from a snapshot with other options (${changed.join(', ')}). Start it with the options of the original, or choose another 'name'.${advice}`,
    { data: { name, cluster: group, changed } },
  );
}
