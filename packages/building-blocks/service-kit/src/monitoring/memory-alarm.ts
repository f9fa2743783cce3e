/**
 * A member that is out of memory registers with the receptionist. Clients on all threads and processes thus learn of it
 * without polling, and the alarm ends with the member.
 */
import type { Context, Ref } from '@troupe/actors';
import { Receptionist } from '@troupe/actors/host';
import type { NodeId } from '@troupe/protocol';
import type { Cancel, ClientHost } from '../client-host.ts';
import { clusterKey, type GroupName, localKey, watchMembers } from '../groups/member-actors.ts';

const alarmOf = ({ protocol, group }: GroupName): GroupName => ({ protocol: `${protocol}-memory`, group });

/** Raises or clears the alarm of the member that runs in `ctx`. */
export function setMemoryAlarm({ cell }: Context, name: GroupName, isClustered: boolean, isRaised: boolean): void {
  const key = (isClustered ? clusterKey : localKey)(alarmOf(name));
  cell.kernel.use(Receptionist)[isRaised ? 'offer' : 'withdraw'](cell, key);
}

/** Calls `listener` with the members of a group that are out of memory, and again after each change. */
export function watchMemoryAlarms<R = Ref<unknown>>(
  host: ClientHost,
  name: GroupName,
  listener: (members: Map<NodeId, R>) => void,
): Cancel {
  return watchMembers(host, alarmOf(name), listener);
}
