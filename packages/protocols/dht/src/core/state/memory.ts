/**
 * Stops the growth of a member that is out of memory. It declines direct writes and marks its messages, and coordinators
 * then reject the puts that would enlarge one of its keys. Replicas still apply every write that was admitted.
 */
import type { NodeId } from '@troupe/protocol';
import { entryBytes, mergeEntries, tombstoneOf } from '../data/entry.ts';
import { getEntry } from '../data/merkle-store.ts';
import type { Operation } from '../data/operations.ts';
import type { Failure } from '../errors.ts';
import { send } from './journal.ts';
import type { DhtState, Quorum, Step } from './state.ts';

export function noteMemory(state: DhtState, member: NodeId, isFull: boolean): void {
  if (isFull === state.full.includes(member)) return;
  state.full = isFull ? [...state.full, member] : state.full.filter((id) => id !== member);
}

/** Records whether this member is out of memory, and notifies the others. */
export function setOwnMemory(step: Step, isFull: boolean): void {
  const { state } = step;
  noteMemory(state, state.self, isFull);
  for (const to of state.view.active) if (to !== state.self) send(step, to, { kind: 'ping' });
}

/** Only an owner of the key can tell that a put replaces at least as much as it adds. */
export function checkMemory(
  state: DhtState,
  operation: Operation,
  { holders, fallbacks }: Quorum,
): Failure | undefined {
  if (state.full.length === 0 || operation.kind !== 'put') return undefined;
  const isUp = (id: NodeId): boolean => !state.suspected.includes(id);
  const targets = [...holders, ...fallbacks].filter(isUp).slice(0, holders.length);
  const full = targets.filter((id) => state.full.includes(id));
  if (full.length === 0) return undefined;
  const { key, value, context } = operation;
  const stored = getEntry(state.store, key);
  if (stored !== null) {
    const kept =
      state.view.ring.layout.conflicts === 'siblings' ? mergeEntries(stored, tombstoneOf(context ?? [])) : null;
    if (entryBytes(key, kept) + value.length <= entryBytes(key, stored)) return undefined;
  }
  const message = `Cannot put ${JSON.stringify(key)}: memory is nearly exhausted on ${full.join(', ')}. The write had no effect. Delete keys, add members, or raise the memory limit that system.health() names.`;
  return { kind: 'failed', code: 'TROUPE_SERVICE_MEMORY_FULL', message };
}
