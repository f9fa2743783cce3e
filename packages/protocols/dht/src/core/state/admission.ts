/** Decides whether a coordinator starts an operation, and creates the version that a write replicates. */
import { addSibling, type Entry, registerOf, tombstoneOf, valuesOf } from '../data/entry.ts';
import { getEntry } from '../data/merkle-store.ts';
import { checkOperation, isStrongKey, type Operation, type Result } from '../data/operations.ts';
import { majority } from '../data/options.ts';
import { type Failure, failure, invalid } from '../errors.ts';
import { partitionOf } from '../ring/placement.ts';
import { isLeaving } from '../ring/ring.ts';
import { mergeKey } from './journal.ts';
import { checkMemory } from './memory.ts';
import { isReachable, quorumOf, unmetW } from './quorum.ts';
import type { DhtState, Pending, Step } from './state.ts';

export const WRITTEN: Result = { kind: 'written' };

/** Returns the operation's initial state, or its result if it needs no replica. A failure here has had no effect. */
export function admit(step: Step, operation: Operation): Pending | Result {
  const { state } = step;
  const { layout } = state.view.ring;
  const problem = checkOperation(layout, operation) ?? checkMember(state, operation);
  if (problem !== undefined) return problem;
  const partition = partitionOf(layout, operation.key);
  const quorum = quorumOf(step, operation, partition);
  if (!isReachable(step, quorum)) {
    return failure(
      'TROUPE_DHT_UNAVAILABLE',
      `Cannot ${operation.kind} ${JSON.stringify(operation.key)}: too few of its replicas (${quorum.holders.join(', ')}) are reachable. Retry later or use a smaller quorum.`,
    );
  }
  if (operation.kind !== 'put' && operation.kind !== 'delete') {
    return { operation, partition, phase: 'read', quorum, entry: null, answered: [], answers: [] };
  }
  const w = unmetW(step, operation, quorum);
  if (w !== undefined) {
    return failure(
      'TROUPE_DHT_UNAVAILABLE',
      `Cannot ${operation.kind} ${JSON.stringify(operation.key)} with w = ${w}: the key has only the replicas ${quorum.holders.join(', ')}. Add members or lower w.`,
    );
  }
  const shortage = checkMemory(state, operation, quorum);
  if (shortage !== undefined) return shortage;
  if (layout.conflicts === 'last-writer') {
    const answered = quorum.holders.includes(state.self) ? [state.self] : [];
    return { operation, partition, phase: 'clock', quorum, entry: null, answered, answers: [] };
  }
  const entry = newSiblings(step, operation, partition);
  if ('kind' in entry) return entry;
  return { operation, partition, phase: 'write', quorum, entry, answered: [], answers: [] };
}

function checkMember(state: DhtState, { kind, key }: Operation): Failure | undefined {
  const { self, view, settings } = state;
  if (isStrongKey(view.ring.layout, key)) {
    return failure('TROUPE_DHT_WRONG_LEVEL', `Key ${JSON.stringify(key)} is strong. Send it to the control machine.`);
  }
  if (view.me === null || isLeaving(view.ring, self)) {
    return failure(
      'TROUPE_DHT_UNAVAILABLE',
      `Member '${self}' is leaving or outside the ring at epoch ${view.ring.epoch}. Use another member.`,
    );
  }
  if (state.isOutdated) return outdated(state);
  if (mayServe(state, kind === 'get')) return undefined;
  return failure(
    'TROUPE_DHT_PARTITIONED',
    `Cannot ${kind} ${JSON.stringify(key)}: member '${self}' reaches only ${countReachable(state)} of ${view.active.length} members, and the partition strategy is '${settings.partitionStrategy}'. Retry after the partition heals.`,
  );
}

export function outdated({ self }: DhtState): Failure {
  return failure('TROUPE_DHT_UNAVAILABLE', `Member '${self}' runs on an older copy of its files. Use another member.`);
}

/** Returns whether its records and the partition strategy let this member serve a read or a write. */
export function mayServe(state: DhtState, isRead: boolean): boolean {
  if (state.isOutdated) return false;
  const strategy = state.settings.partitionStrategy;
  if (state.suspected.length === 0 || strategy === 'continue' || (strategy === 'read-only' && isRead)) return true;
  return countReachable(state) >= majority(state.view.active.length);
}

function countReachable({ view, suspected }: DhtState): number {
  return view.active.filter((id) => !suspected.includes(id)).length;
}

type Write = Extract<Operation, { kind: 'put' | 'delete' }>;

export function newRegister({ state, now, rules }: Step, write: Operation): Entry {
  const stamp = rules.stamp(state.clock, now);
  if (stamp > state.clock) state.clock = stamp;
  if (write.kind !== 'put') return registerOf(stamp, state.writer, null, now);
  return registerOf(stamp, state.writer, write.value, now, write.ttl);
}

/**
 * An actor's versions of a key must have consecutive counts. Only an owner that has kept the entry since the actor's
 * first write can ensure that, so every other coordinator writes as a new actor.
 */
function newSiblings({ state, rules }: Step, write: Write, partition: number): Entry | Result {
  const { key, context } = write;
  if (write.kind === 'delete') {
    if (context == null) return invalid('a delete to have the context of a read', context);
    return context.length === 0 ? WRITTEN : tombstoneOf(context);
  }
  const isOwner = state.view.holds[partition] === true;
  const actor = (isOwner ? state.actors.get(key) : undefined) ?? rules.newActor(state.self, state.nextId++);
  const entry = addSibling(
    isOwner ? getEntry(state.store, key) : null,
    rules.replacedBy(context ?? []),
    actor,
    write.value,
  );
  const { siblingsMax } = state.settings;
  if (valuesOf(entry).length > siblingsMax) {
    return failure(
      'TROUPE_DHT_TOO_MANY_SIBLINGS',
      `Cannot put ${JSON.stringify(key)}: the key would have more than ${siblingsMax} concurrent values. Read it, then write with the context of that read.`,
    );
  }
  if (isOwner) {
    mergeKey(state, key, entry);
    state.actors.set(key, actor);
  }
  return entry;
}
