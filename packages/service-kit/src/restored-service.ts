/**
 * Lets a service start in a system that was restored from a snapshot, which has the service's actors but not its handle.
 * A member in memory is adopted with its data. Every other actor is replaced, and a member on disk loads its store.
 */
import { type AnyDefinition, type Context, type CoreStart, type GroupShape, type Ref, System } from '@troupe/actors';
import { RestoredActors } from '@troupe/actors/internal';
import { fingerprint } from '@troupe/protocol';

type Restored = RestoredActors['byName'];

/** Returns the restored actors that no service has taken over, or undefined if there are none. */
export function restoredIn(owner: System | Context): Restored | undefined {
  const restored = owner instanceof System ? owner.kernel.use(RestoredActors).byName : undefined;
  return restored?.size === 0 ? undefined : restored;
}

/** Whether an actor is named after the service, or after one of its groups, such as `name.log`. */
export const hasService = (restored: Restored, name: string): boolean =>
  restored.keys().some((key) => ['/', '.'].some((end) => `/${key}/`.includes(`/${name}${end}`)));

/** Stops the restored members of a group that have its stores open. */
export async function releaseStores(restored: Restored, group: string): Promise<void> {
  const onDisk = [...restored].filter(([, { member }]) => member?.group === group && !member.isInMemory);
  for (const [name] of onDisk) restored.delete(name);
  await Promise.all(onDisk.map(([, { ref }]) => ref[Symbol.asyncDispose]()));
}

/** Returns the restored actor to use instead of a new one, or else frees its name if it can be replaced. */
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
  const { options, subscriber } = argument as CoreStart<GroupShape>;
  // With other options, such as a directory, the member keeps running and the start fails on its name.
  if (fingerprint(options) !== fingerprint(member.options) || !restored.delete(name)) return undefined;
  if (subscriber !== undefined) (ref as unknown as Ref<{ subscribe(to: unknown): void }>).tell.subscribe(subscriber);
  return ref;
}
