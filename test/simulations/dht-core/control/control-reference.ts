/** Predicts the results and the state of the control machine. */

import type {
  ControlCommand,
  ControlResult,
  Failure,
  NewMember,
  Operation,
  Result,
  Ring,
  RingCommand,
  RingMember,
  Value,
} from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import {
  count,
  failed,
  INVALID,
  isStrong,
  rejectionOf,
  UNAVAILABLE,
  validMember,
  validRing,
  WRONG_LEVEL,
  WRONG_RING,
} from '../reference/grammar.ts';
import { same } from '../run.ts';

export const DUPLICATE = 'TROUPE_DHT_DUPLICATE_MEMBER';

export const sorted = (members: Iterable<RingMember>): RingMember[] =>
  [...members].sort((a, b) => (a.id < b.id ? -1 : 1));

export function memberOf({ id, weight = 1, zone = null }: NewMember, since: number): RingMember {
  return { id: id as NodeId, weight, zone, incarnation: 0, since };
}

export function activeOf({ members, next, lost }: Ring): Map<string, RingMember> {
  const intact = members.filter(({ id }) => !lost.includes(id));
  return new Map([...intact, ...(next ?? [])].map((member) => [member.id, member]));
}

export class ControlReference {
  ring: Ring | null;
  revision = 0;
  readonly ready = new Set<string>();
  readonly keys = new Map<string, readonly [value: Value, version: number]>();
  firstStarts: Map<string, string | null> | undefined;

  constructor(first: Ring | null) {
    this.ring = first;
  }

  apply(command: ControlCommand): ControlResult {
    if (typeof command !== 'object' || command === null) return failed(INVALID);
    if (command.kind === 'create' || command.kind === 'recover') {
      if (!validRing(command.ring)) return failed(INVALID);
      return command.kind === 'create' ? this.#create(command) : this.#recover(command.ring);
    }
    if (this.ring === null) return failed(UNAVAILABLE);
    if (!['join', 'leave', 'remove', 'rejoin', 'ready'].includes(command.kind))
      return this.#operate(this.ring, command as Operation);
    const ring = this.#change(this.ring, command as RingCommand);
    return typeof ring === 'string' ? failed(ring) : this.#use(ring);
  }

  #use(ring: Ring): { kind: 'ring'; ring: Ring } {
    if (ring !== this.ring) this.ready.clear();
    this.ring = ring;
    return { kind: 'ring', ring };
  }

  /** Only a founder's first start counts, and only if every start so far has been named. */
  #create({ ring, start }: Extract<ControlCommand, { kind: 'create' }>): ControlResult {
    if (this.ring === null) this.firstStarts = new Map(ring.members.map(({ id }) => [id, null]));
    if (start === undefined) this.firstStarts = undefined;
    const result = this.#use(this.ring ?? ring);
    if (!same(result.ring.layout, ring.layout)) return failed(WRONG_RING);
    if (start === undefined || ![null, start.id].includes(this.firstStarts?.get(start.member) as string)) return result;
    this.firstStarts?.set(start.member, start.id);
    return { ...result, isFirstStart: true };
  }

  #recover(known: Ring): ControlResult {
    const newest = known.epoch > (this.ring?.epoch ?? 0) ? known : (this.ring as Ring);
    this.firstStarts = undefined;
    this.revision += 1e12;
    return this.#use({ ...newest, epoch: newest.epoch + 1_000, next: newest.next ?? newest.members });
  }

  #change(ring: Ring, command: RingCommand): Ring | Failure['code'] {
    const epoch = ring.epoch + 1;
    const active = activeOf(ring);
    if (command.kind === 'ready') {
      if (ring.next === null || command.epoch !== ring.epoch || !active.has(command.id)) return ring;
      if (this.ready.add(command.id).size < active.size) return ring;
      return { ...ring, epoch, transitions: ring.transitions + 1, members: ring.next, next: null, lost: [] };
    }
    if (command.kind !== 'join') {
      const member = active.get(command.id);
      if (member !== undefined) return changeMember(ring, member, command);
      return typeof command.id === 'string' ? 'TROUPE_DHT_NOT_MEMBER' : INVALID;
    }
    if (command.store !== ring.layout.store) return typeof command.store === 'string' ? WRONG_RING : INVALID;
    if (!validMember(command.member)) return INVALID;
    if (active.has(command.member.id)) return DUPLICATE;
    return { ...ring, epoch, next: sorted([...(ring.next ?? ring.members), memberOf(command.member, epoch)]) };
  }

  #operate({ layout }: Ring, operation: Operation): Result {
    const code = rejectionOf(layout, operation);
    if (code !== undefined || !isStrong(layout, operation.key)) return failed(code ?? WRONG_LEVEL);
    const [value = null, version = 0] = this.keys.get(operation.key) ?? [];
    if (operation.kind === 'get')
      return { kind: 'read', values: value === null ? [] : [value], context: null, version };
    if (operation.kind === 'compare-and-set' && operation.expected !== version && !same(operation.expected, value))
      return { kind: 'mismatch', value, version };
    if (operation.kind === 'delete' || operation.value === null) this.keys.delete(operation.key);
    else this.keys.set(operation.key, [operation.value, ++this.revision]);
    return { kind: 'written', version: this.keys.get(operation.key)?.[1] ?? 0 };
  }
}

function changeMember(ring: Ring, member: RingMember, command: RingCommand): Ring | Failure['code'] {
  const epoch = ring.epoch + 1;
  const future = new Map((ring.next ?? ring.members).map((each) => [each.id, each]));
  const hasData = ring.members.some((each) => same(each, member));
  const wasStaying = future.delete(member.id);
  if (command.kind === 'rejoin') {
    if (!count(command.incarnation)) return INVALID;
    if (command.since !== member.since) return ring;
    if (wasStaying) future.set(member.id, { ...member, incarnation: command.incarnation, since: epoch });
  }
  if (future.size === 0) return INVALID;
  const changed = { ...ring, epoch, next: sorted(future.values()) };
  if (command.kind !== 'leave') return hasData ? { ...changed, lost: [...ring.lost, member.id] } : changed;
  if (!hasData) return INVALID;
  return wasStaying ? changed : ring;
}
