/** Checks that a snapshot of the bank neither loses nor duplicates money. */

import { isConsistentCut } from '@troupe/snapshot';
import type { MessageSnapshot, SystemSnapshot } from 'troupe/snapshot';
import type { Payment, VectorClock } from './fixtures/branch.ts';

interface BranchState {
  readonly name: string;
  readonly balance: number;
  readonly clock: VectorClock;
}

const CARRY: ReadonlySet<string> = new Set(['receive', 'putAside', 'collect']);
const carried = ({ kind, payload }: { readonly kind: string; readonly payload: unknown }): number =>
  CARRY.has(kind) ? (payload as Payment).amount : 0;
const sum = (amounts: Iterable<number>): number => [...amounts].reduce((total, amount) => total + amount, 0);

/** Sums the money in balances, mailboxes, stashes, timers, and messages and replies in flight. */
export function totalOf(snapshot: SystemSnapshot): number {
  const inActors = snapshot.actors.map(({ state, mailbox, stash, timers }) => {
    const { balance } = state as BranchState;
    return balance + sum([...mailbox, ...stash, ...timers].map(carried));
  });
  return sum(inActors) + inFlight(snapshot);
}

export function inFlight(snapshot: SystemSnapshot): number {
  return sum(
    snapshot.channels.flatMap(({ messages }) =>
      messages.map((message) => {
        if (message.type === 'message') return carried(message as MessageSnapshot);
        return message.type === 'answer' && message.kind === 'withdraw' ? (message.value as Payment).amount : 0;
      }),
    ),
  );
}

/**
 * Checks that the snapshot is a consistent cut by the actors' vector clocks, and by the nodes' if the system has them.
 */
export function isConsistent(snapshot: SystemSnapshot): boolean {
  const { nodes } = snapshot;
  const hasVectors = nodes.some(({ stamp }) => stamp instanceof Map);
  if (hasVectors && !isConsistentCut(new Map(nodes.map(({ name, stamp }) => [name, stamp])))) return false;
  const vectors = snapshot.actors.map(({ state }) => {
    const { name, clock } = state as BranchState;
    return [name, new Map(Object.entries(clock))] as const;
  });
  return isConsistentCut(new Map(vectors));
}
