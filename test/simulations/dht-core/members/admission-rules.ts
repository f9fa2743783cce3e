/** Which requests and operations a member must reject, and which version a write must create. */

import type { Column, DhtRequest, Entry, Failure, Layout, Operation } from '@troupe/dht';
import type { StoreRequest } from '../../../../packages/dht/src/core/messages/direct-requests.ts';
import {
  INVALID,
  isStrong,
  MEMORY_FULL,
  PARTITIONED,
  rejectionOf,
  UNAVAILABLE,
  validRequest,
  WRONG_LEVEL,
  WRONG_RING,
} from '../reference/grammar.ts';
import { demandOf, except, isMet } from '../reference/quorums.ts';
import { join, liveValues, replacing, sizeOf } from '../reference/versions.ts';
import { check, same } from '../run.ts';
import type { Expected } from './expected.ts';
import { PROPERTIES } from './properties.ts';

export type Write = Extract<Operation, { kind: 'put' | 'delete' }>;

export function requestRejection(layout: Layout, request: DhtRequest): Failure['code'] | undefined {
  if (!validRequest(request)) return INVALID;
  if (request.kind === 'ring' && !same(request.ring.layout, layout)) return WRONG_RING;
  if (layout.conflicts === 'siblings' && ['reserve', 'store'].includes(request.kind)) return INVALID;
  if (request.kind !== 'store') return undefined;
  return writesOf(request)
    .map((write) => rejectionOf(layout, write))
    .find(Boolean);
}

export function writesOf({ keys, values, options }: StoreRequest): Write[] {
  return keys.map((key, i) => {
    const value = values[i] ?? null;
    return value === null ? { ...options?.[i], kind: 'delete', key } : { ...options?.[i], kind: 'put', key, value };
  });
}

export function operationRejection(member: Expected, operation: Operation): Failure['code'] | undefined {
  const { ring, settings, suspected } = member;
  const code = rejectionOf(ring.layout, operation);
  if (code !== undefined) return code;
  if (isStrong(ring.layout, operation.key)) return WRONG_LEVEL;
  if (member.me === undefined || member.isLeaving || member.isOutdated) return UNAVAILABLE;
  if (member.isCutOff(operation.kind === 'get')) return PARTITIONED;
  const demand = demandOf(ring, settings, operation, suspected);
  const reachable = except([...demand.holders, ...demand.fallbacks], suspected);
  if (demand.isExcessive || !isMet(demand, reachable)) return UNAVAILABLE;
  const hasSiblings = ring.layout.conflicts === 'siblings';
  if (operation.kind === 'delete' && hasSiblings && operation.context == null) return INVALID;
  if (operation.kind !== 'put') return undefined;
  const stored = member.entries.get(operation.key);
  const kept = hasSiblings ? join(stored, replacing(operation.context)) : null;
  const grows = stored === undefined || sizeOf(kept) + operation.value.length > sizeOf(stored);
  if (grows && reachable.slice(0, demand.holders.length).some((id) => member.full.has(id))) return MEMORY_FULL;
  const isCrowded = member.holds(operation.key) && liveValues(kept).length >= settings.siblingsMax;
  return isCrowded ? 'TROUPE_DHT_TOO_MANY_SIBLINGS' : undefined;
}

export const nextStamp = ({ clock, now }: Expected): number => Math.max(clock + 1, now * 1_024);

export function stamped(write: Write, stamp: number, writer: number, now: number): Entry {
  if (write.kind === 'delete') return [stamp, writer, null];
  return write.ttl === undefined ? [stamp, writer, write.value] : [stamp, writer, write.value, now + write.ttl];
}

/** An owner keeps its actor for as long as it stores the key. Any other write has a new actor. */
export function siblingOf(member: Expected, write: Write): Entry {
  if (write.kind === 'delete') return replacing(write.context);
  const { key, value } = write;
  const isOwner = member.holds(key);
  let actor = isOwner ? member.actors.get(key) : undefined;
  if (actor === undefined) {
    const sent = member.effects.flatMap(({ body }) => (body as { entries?: Column[][] }).entries?.flat() ?? []);
    actor = sent.find((column) => column?.[2][0] === value)?.[0];
    check(PROPERTIES.operations, 'an admitted put is sent', actor !== undefined, write);
    member.mustBeNew(PROPERTIES.operations, actor);
  }
  const kept = join(isOwner ? member.entries.get(key) : null, replacing(write.context)) as Column[];
  const [, count = 0, values = []] = kept.find((column) => column[0] === actor) ?? [];
  const entry = join(kept, [[actor, count + 1, [value, ...values]]]);
  if (isOwner) {
    member.merge(key, entry);
    member.actors.set(key, actor);
  }
  return entry;
}
