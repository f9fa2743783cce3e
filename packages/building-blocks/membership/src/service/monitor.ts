/** The health of a membership cluster. It comes from this process's view, so a large cluster costs no messages. */
import { addCheck, type Lifetime } from '@troupe/service-kit';
import type { Membership } from './handle.ts';

/** @returns the handle */
export function monitored(lifetime: Lifetime, handle: Membership, isClustered: boolean): Membership {
  addCheck(lifetime, 'membership', () => {
    const { serving } = handle.view;
    const listed = handle.view.members.filter(({ status }) => status !== 'left');
    const members = listed.map(({ id }) => id);
    const available = listed.flatMap(({ id, status }) => (status === 'active' ? [id] : []));
    const isWhole = serving && available.length === members.length;
    const fenced = serving ? '' : ' This member is joining, has left, or is on the losing side of a split.';
    const reason = `${available.length} of ${members.length} members are active.${fenced}`;
    const part = { type: 'group', kind: 'membership', name: lifetime.name } as const;
    const group = { members, available, isClustered };
    return { parts: [{ ...part, state: isWhole ? 'ok' : 'degraded', reason, group }] };
  });
  return handle;
}
