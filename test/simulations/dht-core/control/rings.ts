/** Checks how rings are created and validated, and where they place partitions. */

import {
  activeMembers,
  createRing,
  isRing,
  LAYOUT_DEFAULTS,
  type Layout,
  type NewMember,
  placementOf,
  type Ring,
} from '@troupe/dht';
import { HashRing } from '@troupe/hash-ring';
import { damaged } from '../reference/damage.ts';
import { INVALID, validLayout, validMember, validRing } from '../reference/grammar.ts';
import { except } from '../reference/quorums.ts';
import { attempt, expect, type Run, same } from '../run.ts';
import { activeOf, DUPLICATE, memberOf, sorted } from './control-reference.ts';

export const RINGS = 'rings are validated, and place each partition on its preferred members';
export const IDS: readonly string[] = [...'abcde'];

export function drawMember(run: Run): NewMember {
  return {
    id: run.pick('member', IDS),
    weight: run.pick('weight', [undefined, 0.5, 3]),
    zone: run.pick('zone', [undefined, 'east', 'west']),
  };
}

export function checkCreation(run: Run, { layout }: Ring): void {
  const members = run.several(3, () => run.pick('form', [drawMember(run), run.pick('member', IDS)]));
  const compare = (settings: Layout, list: typeof members): void =>
    expect(
      RINGS,
      'A new ring',
      attempt(() => createRing(settings, list)),
      created(settings, list),
    );
  for (const variant of damaged(run, layout)) if (variant != null) compare(variant, members);
  for (const variant of damaged(run, members)) compare(layout, variant);
}

function created(settings: Layout, list: readonly (string | NewMember)[]): Ring | string {
  const layout = { ...settings };
  for (const [name, value] of Object.entries(LAYOUT_DEFAULTS))
    if (layout[name as never] === undefined) Object.assign(layout, { [name]: value });
  if (!validLayout(layout) || !Array.isArray(list) || list.length === 0) return INVALID;
  const members: NewMember[] = list.map((each) => (typeof each === 'string' ? { id: each } : each));
  for (const [i, member] of members.entries()) {
    if (!validMember(member)) return INVALID;
    if (members.findIndex(({ id }) => id === member.id) < i) return DUPLICATE;
  }
  layout.strongPrefixes = [...new Set(layout.strongPrefixes)].sort();
  return {
    layout,
    epoch: 1,
    transitions: 0,
    members: sorted(members.map((each) => memberOf(each, 1))),
    next: null,
    lost: [],
  };
}

export function checkValidation(run: Run, ring: Ring): void {
  for (const variant of damaged(run, ring))
    expect(RINGS, 'The validity', [isRing(variant), variant], [validRing(variant), variant]);
}

export function checkPlacement(ring: Ring): void {
  const { n, points, partitions } = ring.layout;
  const [before, after] = [ring.members, ring.next ?? ring.members].map(
    (members) =>
      new HashRing(
        members.map(({ id, weight, zone }) => ({ id, weight, ...(zone && { zone }) })),
        { points },
      ),
  ) as [HashRing, HashRing];
  const placement = Array.from({ length: partitions }, (_, partition) => {
    const position = Math.floor((2 ** 32 * partition) / partitions);
    const [old, order] = [before.preferenceListAt(position, n), after.preferenceListAt(position, 2 * n + 1)];
    const [owners, next] = [except(old, ring.lost), order.slice(0, n)];
    const holders = [...owners, ...except(next, owners)];
    const isUnaffected = same(old, owners) && same(owners.toSorted(), next.toSorted());
    return { owners, next: isUnaffected ? null : next, holders, fallbacks: except(order, holders) };
  });
  expect(RINGS, 'The placement', placementOf(ring), placement);
  expect(RINGS, 'The active members', activeMembers(ring), sorted(activeOf(ring).values()));
}
