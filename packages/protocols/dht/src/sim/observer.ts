/** Checks the clients' history when they report it, and notes which situations a run has reached. */

import type { RaftReply } from '@troupe/raft';
import type { Observer } from '@troupe/sim';
import type { DhtIndication, DhtReply } from '../index.ts';
import { CHECKS, EVICTOR, expiresSoon, isAcknowledged, type Report } from './history.ts';
import type { Node } from './node.ts';

export interface DhtObserved {
  isReported: boolean;
  /** The explanation of each violated check. */
  readonly violations: Map<string, string>;
  readonly reached: Set<string>;
}

export const SITUATIONS = [
  'a member joins',
  'a member leaves',
  'a member is removed',
  'a member loses its data and is refilled',
  'the ring changes during a transition',
  'a hint is delivered',
  'a read repairs a replica',
  'anti-entropy repairs a replica',
  'a tombstone is purged',
  'check finds a diverging replica',
  'a read returns siblings',
  'a compare-and-set finds another value',
  'a write has an unknown outcome',
  'a minority rejects an operation',
  'a client writes straight to a replica',
  'a client reads from shared memory',
  'a causal read is served from shared memory',
  'a value expires',
  'a listed key is evicted',
  'a set is changed and deleted',
] as const;

type Situations = Partial<Record<(typeof SITUATIONS)[number], boolean>>;

export const observer: Observer<Node, DhtObserved> = {
  init: () => ({ isReported: false, violations: new Map(), reached: new Set() }),
  on(observed, occurrence) {
    let situations: Situations = {};
    if (occurrence.kind === 'indication') situations = inIndication(occurrence.indication);
    else if (occurrence.kind === 'reply') situations = inReply(occurrence.reply);
    else if (occurrence.kind === 'request' && occurrence.request.side === 'observer') {
      const { report } = occurrence.request;
      observed.isReported = true;
      situations = inReport(report);
      for (const [name, check] of Object.entries(CHECKS)) {
        const verdict = check(report);
        if (verdict !== true) observed.violations.set(name, verdict);
      }
    }
    for (const [name, isReached] of Object.entries(situations)) if (isReached) observed.reached.add(name);
  },
};

function inIndication(indication: DhtIndication): Situations {
  if (indication.kind !== 'ring' || indication.ring.next === null) return {};
  const { members, next, lost, epoch, transitions } = indication.ring;
  const stays = (id: string): boolean => next.some((member) => member.id === id);
  return {
    'a member joins': next.length > members.length,
    'a member leaves': members.some(({ id }) => !stays(id) && !lost.includes(id)),
    'a member is removed': lost.some((id) => !stays(id)),
    'a member loses its data and is refilled': lost.some(stays),
    'the ring changes during a transition': epoch > 2 * (transitions + 1),
  };
}

function inReply(reply: DhtReply | RaftReply): Situations {
  if (reply.kind === 'stored') return { 'a client writes straight to a replica': true };
  if (reply.kind === 'sync') return { 'check finds a diverging replica': reply.behind > 0 };
  if (!('counters' in reply)) return {};
  const { counters } = reply;
  return {
    'a hint is delivered': counters.hintsDelivered > 0,
    'a read repairs a replica': counters.readRepairs > 0,
    'anti-entropy repairs a replica': counters.antiEntropyRepairs > 0,
    'a tombstone is purged': counters.tombstonesPurged > 0,
  };
}

function inReport({ log, setChanges }: Report): Situations {
  const codes = log.map(({ result }) => (result.kind === 'failed' ? result.code : result.kind));
  const shared = log.filter(({ isFromSharedMemory }) => isFromSharedMemory);
  return {
    'a client reads from shared memory': shared.length > 0,
    'a causal read is served from shared memory': shared.some(({ operation }) => operation.level === 'causal'),
    'a read returns siblings': log.some(({ result }) => result.kind === 'read' && result.values.length > 1),
    'a value expires': log.some((put) => expiresSoon(put) && isAcknowledged(put)),
    'a listed key is evicted': log.some((write) => write.client === EVICTOR && isAcknowledged(write)),
    'a set is changed and deleted': setChanges.some(({ kind, elements }) => kind === 'delete' && elements.length > 1),
    'a compare-and-set finds another value': codes.includes('mismatch'),
    'a write has an unknown outcome': codes.includes('TROUPE_DHT_OUTCOME_UNKNOWN'),
    'a minority rejects an operation': codes.includes('TROUPE_DHT_PARTITIONED'),
  };
}
