/**
 * The ring: a store's layout and members at one epoch. Every change increments the epoch and starts or amends a
 * transition, during which operations need quorums of both the old and the new owners. The transition ends when every
 * member has reported that it is ready. A consensus protocol must order the commands.
 */
import { compareIds, fingerprint, type NodeId } from '@troupe/protocol';
import { errorOf, type Failure, failure, invalid } from '../errors.ts';
import { isArrayOf, isFields, isInteger, isString } from '../guards.ts';

/** The settings that all members share. They cannot change after the store is created. */
export interface Layout {
  /** The name of the store. Members ignore messages from other stores. */
  readonly store: string;
  /** The number of replicas of each key. @default 3 */
  readonly n: number;
  /** The number of equal hash ranges. A partition is the unit of ownership and transfer. @default 256 */
  readonly partitions: number;
  /** The number of leaves in each partition's Merkle tree. @default 64 */
  readonly leaves: number;
  /** The number of virtual nodes for a member of weight 1. @default 160 */
  readonly points: number;
  /** Whether concurrent writes are ordered by hybrid logical clock or kept as siblings. @default 'last-writer' */
  readonly conflicts: 'last-writer' | 'siblings';
  /** Keys with one of these prefixes are `strong`, and no others are. `''` matches every key. @default [] */
  readonly strongPrefixes: readonly string[];
}

/** The defaults of {@link Layout}. */
export const LAYOUT_DEFAULTS: Omit<Layout, 'store'> = {
  n: 3,
  partitions: 256,
  leaves: 64,
  points: 160,
  conflicts: 'last-writer',
  strongPrefixes: [],
};

/** A member to add to a ring. */
export interface NewMember {
  readonly id: string;
  /** The member's relative share of the keys. @default 1 */
  readonly weight?: number | undefined;
  /** Replicas of a key are placed in different zones where possible. */
  readonly zone?: string | null | undefined;
}

/** A member of a ring. */
export interface RingMember {
  readonly id: NodeId;
  readonly weight: number;
  readonly zone: string | null;
  /** Identifies the member's data. A member that has lost its data picks a new incarnation. */
  readonly incarnation: number;
  /** The epoch at which this incarnation was added. */
  readonly since: number;
}

/** A store's members at one epoch. A ring is immutable plain data. */
export interface Ring {
  readonly layout: Layout;
  readonly epoch: number;
  /** The number of transitions that have ended. */
  readonly transitions: number;
  /** The current owners, sorted by id. */
  readonly members: readonly RingMember[];
  /** The owners after the transition, sorted by id, or `null` if no transition is in progress. */
  readonly next: readonly RingMember[] | null;
  /** The ids in `members` whose data is lost. */
  readonly lost: readonly NodeId[];
}

/** A change to the ring. Callers submit `join`, `leave` and `remove`. Members propose `rejoin` and `ready` themselves. */
export type RingCommand =
  | { readonly kind: 'join'; readonly store: string; readonly member: NewMember }
  /** A live member transfers its data and leaves. */
  | { readonly kind: 'leave'; readonly id: string }
  /** Removes a dead member. Its partitions are rebuilt from the other replicas. */
  | { readonly kind: 'remove'; readonly id: string }
  /** A member has lost its data and must be refilled. `since` identifies the incarnation that it replaces. */
  | { readonly kind: 'rejoin'; readonly id: string; readonly since: number; readonly incarnation: number }
  | { readonly kind: 'ready'; readonly id: string; readonly epoch: number };

const MEMBERS_MAX = 1_024;
const WEIGHT_MAX = 100;

/**
 * Creates the first ring of a store.
 *
 * @throws TROUPE_DHT_INVALID, TROUPE_DHT_DUPLICATE_MEMBER
 * @example
 * const ring = createRing({ store: 'sessions', n: 3 }, ['a', 'b', { id: 'c', weight: 2 }]);
 */
export function createRing(
  settings: Pick<Layout, 'store'> & { readonly [K in keyof Layout]?: Layout[K] | undefined },
  members: readonly (string | NewMember)[],
): Ring {
  const given = Object.entries(settings).filter(([, value]) => value !== undefined);
  const layout = { ...LAYOUT_DEFAULTS, ...Object.fromEntries(given) } as Layout;
  const problem = checkLayout(layout);
  if (problem !== undefined) throw errorOf(problem);
  if (!Array.isArray(members) || members.length === 0) throw errorOf(invalid('at least one member', members));
  let added: readonly RingMember[] = [];
  for (const member of members) {
    const result = addMember(added, typeof member === 'string' ? { id: member } : member, 1);
    if ('kind' in result) throw errorOf(result);
    added = result;
  }
  const strongPrefixes = [...new Set(layout.strongPrefixes)].sort();
  return { layout: { ...layout, strongPrefixes }, epoch: 1, transitions: 0, members: added, next: null, lost: [] };
}

/** Returns the members that take part at this epoch, sorted by id. This includes joining and leaving members. */
export function activeMembers({ members, next, lost }: Ring): readonly RingMember[] {
  if (next === null) return members;
  const leaving = members.filter(({ id }) => !lost.includes(id) && findMember(next, id) === undefined);
  return [...next, ...leaving].sort(byId);
}

export function activeIds(ring: Ring): NodeId[] {
  return activeMembers(ring).map(({ id }) => id);
}

/** Returns the member with this id, if the list has one. */
export function findMember(members: readonly RingMember[], id: string): RingMember | undefined {
  return members.find((member) => member.id === id);
}

/** Returns whether an active member leaves when the transition ends. */
export function isLeaving({ next }: Ring, id: string): boolean {
  return next !== null && findMember(next, id) === undefined;
}

/** Returns the ring after a command other than `ready`. Returns the same ring if the command is already in effect. */
export function changeRing(ring: Ring, command: Exclude<RingCommand, { kind: 'ready' }>): Ring | Failure {
  const epoch = ring.epoch + 1;
  const target = ring.next ?? ring.members;
  const { store } = ring.layout;
  if (command.kind === 'join') {
    if (command.store !== store) {
      return failure('TROUPE_DHT_WRONG_RING', `A member of store '${command.store}' cannot join store '${store}'.`);
    }
    const next = addMember(target, command.member, epoch);
    if ('kind' in next) return next;
    const isActive = findMember(activeMembers(ring), command.member.id) !== undefined;
    return isActive ? duplicate(command.member.id) : { ...ring, epoch, next };
  }
  const member = findMember(activeMembers(ring), command.id);
  if (member === undefined) {
    return failure('TROUPE_DHT_NOT_MEMBER', `Store '${store}' has no member '${String(command.id)}'.`);
  }
  const others = target.filter(({ id }) => id !== member.id);
  const isStaying = others.length < target.length;
  const isOwner = findMember(ring.members, member.id) !== undefined && !ring.lost.includes(member.id);
  const lost = isOwner ? [...ring.lost, member.id] : ring.lost;
  if (command.kind === 'rejoin') {
    if (!isInteger(command.incarnation)) return invalid('an integer incarnation', command.incarnation);
    if (command.since !== member.since) return ring;
    const refilled = { ...member, incarnation: command.incarnation, since: epoch };
    return { ...ring, epoch, lost, next: isStaying ? [...others, refilled].sort(byId) : others };
  }
  if (others.length === 0) {
    return failure('TROUPE_DHT_INVALID', `Member '${member.id}' is the last member. Add another member first.`);
  }
  if (command.kind === 'remove') return { ...ring, epoch, lost, next: others };
  if (!isStaying) return ring;
  // A joining member can hold the only copy of a hint, and it would be outside both member lists.
  if (!isOwner) return failure('TROUPE_DHT_INVALID', `Member '${member.id}' is still joining. Wait, or remove it.`);
  return { ...ring, epoch, next: others };
}

export function checkSameLayout(ours: Layout, theirs: Layout): Failure | undefined {
  if (fingerprint(ours) === fingerprint(theirs)) return undefined;
  return failure(
    'TROUPE_DHT_WRONG_RING',
    `The store has the layout ${JSON.stringify(ours)}, but was given a ring with ${JSON.stringify(theirs)}. Use the original settings or an empty directory.`,
  );
}

/** Ends the transition. */
export function settleRing(ring: Ring): Ring {
  const members = ring.next ?? ring.members;
  return { ...ring, epoch: ring.epoch + 1, transitions: ring.transitions + 1, members, next: null, lost: [] };
}

/** Returns whether a value from a peer, a caller or a disk is a well-formed ring. */
export function isRing(value: unknown): value is Ring {
  if (!isFields<Ring>(value)) return false;
  const { layout, epoch, transitions, members, next, lost } = value;
  if (!isFields<Layout>(layout) || checkLayout(layout) !== undefined) return false;
  const hasLists = isMemberList(members) && (next === null || isMemberList(next)) && isArrayOf(lost, isString);
  return hasLists && isInteger(epoch, 1) && isInteger(transitions);
}

function isMemberList(value: unknown): boolean {
  const isMember = (member: unknown): member is RingMember =>
    isFields<RingMember>(member) &&
    checkMember(member) === undefined &&
    isInteger(member.incarnation) &&
    isInteger(member.since);
  if (!isArrayOf(value, isMember) || !isInteger(value.length, 1, MEMBERS_MAX)) return false;
  return value.every((member, i) => i === 0 || byId(value[i - 1] as RingMember, member) < 0);
}

function addMember(members: readonly RingMember[], member: NewMember, since: number): RingMember[] | Failure {
  if (!isFields<NewMember>(member)) return invalid('a member with an id', member);
  const { id, weight = 1, zone = null } = member;
  const problem = checkMember({ id, weight, zone });
  if (problem !== undefined) return problem;
  if (findMember(members, id) !== undefined) return duplicate(id);
  if (members.length >= MEMBERS_MAX) return invalid(`at most ${MEMBERS_MAX} members`, members.length + 1);
  return [...members, { id: id as NodeId, weight, zone, incarnation: 0, since }].sort(byId);
}

function checkMember({ id, weight, zone }: Partial<Record<keyof NewMember, unknown>>): Failure | undefined {
  if (!isString(id) || id === '') return invalid('a non-empty string as the member id', id);
  if (typeof weight !== 'number' || !(weight > 0 && weight <= WEIGHT_MAX)) {
    return invalid(`a weight above 0 and at most ${WEIGHT_MAX}`, weight);
  }
  return zone === null || (isString(zone) && zone !== '') ? undefined : invalid('a non-empty string as the zone', zone);
}

function checkLayout(layout: Partial<Record<keyof Layout, unknown>>): Failure | undefined {
  const { store, conflicts, strongPrefixes } = layout;
  if (!isString(store) || store === '') return invalid('a non-empty string as the store name', store);
  const limits = { n: 16, partitions: 4_096, leaves: 256, points: 1_024 } as const;
  for (const [name, max] of Object.entries(limits)) {
    const value = layout[name as keyof typeof limits];
    if (!isInteger(value, 1, max)) return invalid(`${name} to be an integer from 1 to ${max}`, value);
  }
  if (conflicts !== 'last-writer' && conflicts !== 'siblings') {
    return invalid(`conflicts to be 'last-writer' or 'siblings'`, conflicts);
  }
  return isArrayOf(strongPrefixes, isString) ? undefined : invalid('an array of strong prefixes', strongPrefixes);
}

function duplicate(id: string): Failure {
  return failure('TROUPE_DHT_DUPLICATE_MEMBER', `The ring already has a member '${id}'. Choose another id.`);
}

function byId(a: RingMember, b: RingMember): number {
  return compareIds(a.id, b.id);
}
