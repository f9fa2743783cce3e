/**
 * The orders of each user, as an entity whose key is the user. A saga reads the user's spending at its start and adds an
 * order near its end. The user's lock keeps other sagas out in between. If the lock was lost, its token is rejected here.
 */
import { defineEntity } from 'troupe/entity';
import { type Fence, FencingGuard } from 'troupe/lock';
import { CANCELLED, type Verdict } from './machine.ts';

export interface Order {
  readonly id: string;
  readonly user: string;
  readonly sku: string;
  readonly quantity: number;
  readonly cents: number;
}

const LOCK_LOST: Verdict = { rejected: 'lock lost' };

export const Orders = defineEntity(import.meta, 'Orders', {
  init: () => ({ orders: new Map<string, Order>(), cancelled: new Set<string>(), tokens: new Map<string, number>() }),
  on: {
    /** Returns the user's spending. It also records the token, which fences earlier holders of the lock. */
    open({ orders, tokens }, fence: Fence): Verdict & { readonly spent?: number } {
      if (!new FencingGuard(tokens).accepts(fence)) return LOCK_LOST;
      return { spent: orders.values().reduce((sum, { cents }) => sum + cents, 0) };
    },
    create({ orders, cancelled, tokens }, { order, fence }: { order: Order; fence: Fence }): Verdict {
      // A retry of a step that succeeded must succeed too, even if the lock has been lost since.
      if (orders.has(order.id)) return {};
      if (cancelled.has(order.id)) return CANCELLED;
      if (!new FencingGuard(tokens).accepts(fence)) return LOCK_LOST;
      orders.set(order.id, order);
      return {};
    },
    cancel({ orders, cancelled }, id: string) {
      orders.delete(id);
      cancelled.add(id);
    },
    list: ({ orders }) => [...orders.values()],
  },
});
