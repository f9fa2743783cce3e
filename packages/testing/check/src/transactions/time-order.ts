/** Adds the edges that do not depend on data: process order and real-time order. */

import { TroupeError } from '@troupe/protocol';
import type { DigraphBuilder } from '../graph/digraph.ts';
import { type AppendLog, transactionName } from './append-log.ts';
import { PROCESS, REALTIME } from './dependencies.ts';
import type { Key, Transaction } from './transaction.ts';

/** An indeterminate transaction may take effect after later ones of its process, so it gets no outgoing edge. */
export function addProcessOrder({ transactions, committed }: AppendLog, out: DigraphBuilder): void {
  const before = new Map<Key, number>();
  for (let position = 0; position < transactions.length; position++) {
    if (committed[position] === 0) continue;
    const { process, outcome } = transactions[position]!;
    const previous = before.get(process);
    if (previous !== undefined) out.add(previous, position, PROCESS);
    if (outcome === 'ok') before.set(process, position);
  }
}

/**
 * Adds the transitive reduction of the real-time order. Each transaction gets at most one incoming edge per concurrent
 * process.
 *
 * @throws TROUPE_TRANSACTION_MALFORMED if event indices are missing or a return does not follow its invocation.
 */
export function addRealTimeOrder({ transactions, committed }: AppendLog, out: DigraphBuilder): void {
  const events: { readonly at: number; readonly position: number; readonly returns: boolean }[] = [];
  transactions.forEach((transaction, position) => {
    if (committed[position] === 0) return;
    const { invokedAt, returnedAt } = placesOf(transaction, position);
    events.push({ at: invokedAt, position, returns: false });
    if (transaction.outcome === 'ok') events.push({ at: returnedAt, position, returns: true });
  });
  // If two events have the same index, put the invocation first. That treats the transactions as concurrent.
  events.sort((a, b) => a.at - b.at || Number(a.returns) - Number(b.returns));
  let frontier: number[] = [];
  for (const { position, returns } of events) {
    if (returns) {
      const { invokedAt } = transactions[position]!;
      frontier = frontier.filter((earlier) => transactions[earlier]!.returnedAt! >= invokedAt!);
      frontier.push(position);
    } else for (const earlier of frontier) out.add(earlier, position, REALTIME);
  }
}

function placesOf({ invokedAt, returnedAt, outcome }: Transaction, position: number) {
  if (isPlace(invokedAt) && (outcome !== 'ok' || (isPlace(returnedAt) && returnedAt > invokedAt))) {
    return { invokedAt, returnedAt: returnedAt ?? Number.POSITIVE_INFINITY };
  }
  throw new TroupeError(
    'TROUPE_TRANSACTION_MALFORMED',
    `Cannot order ${transactionName(position)} in real time: it needs invokedAt < returnedAt, but ` +
      `has ${invokedAt} and ${returnedAt}. Record both indices, or check a level without real-time order.`,
    { data: { position } },
  );
}

function isPlace(place: number | undefined): place is number {
  return place !== undefined && Number.isFinite(place);
}
