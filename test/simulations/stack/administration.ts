/** An operator's calls, which several workloads list among their operations. */
import { Receptionist } from '@troupe/actors/host';
import { clientHost, type MemberChanges, type ReplicaComparison } from '@troupe/service-kit';
import type { Caller } from './workload.ts';

/** The member that `changeMembers` takes out of its group. */
export const CHANGED_MEMBER = 'c';

/** The handle of a durable service. */
export interface Durable {
  backup(file: string, options: Caller<unknown>['options']): Promise<unknown>;
}

export async function backup({ handle, options }: Caller<Durable>, file: string): Promise<void> {
  await handle.backup(file, options);
}

/** Replaces one member. A workload whose service changes members in another way has its own operation of this name. */
export function changeMembers({ handle, options }: Caller<MemberChanges>, _: null): Promise<void> {
  return handle.replaceMember(CHANGED_MEMBER, options);
}

/** Every workload whose handle has `replaceMember` has this operation. */
export function replaceMember(
  { handle, options }: Caller<MemberChanges & { readonly group?: MemberChanges }>,
  member: string,
): Promise<void> {
  return (handle.group ?? handle).replaceMember(member, options);
}

/** Returns whether a member change in this process waits for the process of a member. Call it on the main node. */
export function isInviting({ owner }: Caller<unknown>, member: string): boolean {
  const registrations = [...clientHost(owner).kernel.use(Receptionist).registrations()];
  return registrations.some(([key]) => key.startsWith('troupe/invitation/') && key.endsWith(`"${member}"]`));
}

interface Comparable {
  compareReplicas?(options: Caller<unknown>['options']): Promise<ReplicaComparison[]>;
  readonly group?: Comparable;
}

/** Every workload has this operation. It returns null if the service has no replicas to compare. */
export async function compareReplicas({ handle, options }: Caller<Comparable>): Promise<ReplicaComparison[] | null> {
  return (await (handle.group ?? handle).compareReplicas?.(options)) ?? null;
}
