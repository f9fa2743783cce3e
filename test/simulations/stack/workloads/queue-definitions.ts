/** The topic of the queue workload, and the queue in which its consumers record their deliveries. */
import { defineDurableTopic, defineQueue } from '@troupe/queue';

export interface Event {
  readonly number: number;
  readonly value: string;
}

export interface Receipt {
  readonly subscription: string;
  readonly id: number;
  readonly number: number;
  readonly key: string | undefined;
}

export const SUBSCRIPTIONS = ['x', 'y'];
const DELIVERY = { retry: { attempts: Infinity, backoff: { min: 100, max: 1_000 } }, lease: 3_000 };

export const Events = defineDurableTopic<Event>(import.meta, 'Events', { subscriptions: { x: DELIVERY, y: DELIVERY } });

/** Its consumer rejects every receipt, so that they can be listed in the order in which they were stored. */
export const Receipts = defineQueue<Receipt>(import.meta, 'Receipts', DELIVERY);
