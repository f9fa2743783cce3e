/** The receptionist watches of one incarnation, each with its key and the message kind that it sends. */

import type { Cell } from '../cell/cell.ts';
import type { Context } from '../cell/context.ts';
import type { SubscriptionOptions } from '../observers/subscription.ts';
import type { ActorRef } from '../send/ref.ts';
import { Receptionist } from './receptionist.ts';

export interface Watching {
  readonly key: string;
  readonly kind: number;
}

interface ActiveWatch extends Watching {
  /** The watches of a node are notified in this order. */
  readonly rank: number;
}

/** For each incarnation: its watches, each with the function that cancels it. */
const watches = new WeakMap<Context, Map<ActiveWatch, () => void>>();

/** Starts a watch that lasts until it is cancelled or the incarnation ends. */
export function watchOffers(ctx: Context, { key, kind }: Watching, options?: SubscriptionOptions): void {
  const { cell } = ctx;
  const watching: ActiveWatch = { key, kind, rank: cell.kernel.use(Receptionist).watchesStarted++ };
  const own = watches.get(ctx) ?? new Map<ActiveWatch, () => void>();
  watches.set(ctx, own);
  const cancel = ctx.until(() => {
    const end = tellNewest(cell, watching);
    own.set(watching, () => cancel());
    return () => {
      own.delete(watching);
      end();
    };
  }, options);
}

/** Cancels all of an incarnation's watches of a key. */
export function unwatchOffers(ctx: Context, key: string): void {
  for (const [watching, cancel] of [...(watches.get(ctx) ?? [])]) if (watching.key === key) cancel();
}

/** Returns an incarnation's active watches, or undefined if it has never had one. */
export function watchesOf(ctx: Context): ActiveWatch[] | undefined {
  return watches.get(ctx)?.keys().toArray();
}

/**
 * Sends an actor each list of registered actors. If its mailbox is full and the rule is `block`, the newest list is
 * sent when there is capacity, so the actor is never left with a stale list.
 */
function tellNewest(cell: Cell, { key, kind }: Watching): () => void {
  const { kernel, mailbox } = cell;
  let isOver = false;
  let newest: readonly ActorRef[] | undefined;
  const tell = (refs: readonly ActorRef[]): void => {
    const isWaiting = newest !== undefined;
    newest = refs;
    if (!isWaiting) tellInTime();
  };
  const tellInTime = (): void => {
    if (isOver || newest === undefined) return;
    if (mailbox.rules[kind] === 'block' && cell.isFull) return void kernel.admission.roomHere(cell).then(tellInTime);
    const refs = newest;
    newest = undefined;
    kernel.tellUnattended(cell, kind, [...refs]);
  };
  const end = kernel.use(Receptionist).watch(key, tell);
  return () => {
    isOver = true;
    end();
  };
}
