/** Places all carts, with a fixed number of orders in progress. */
import type { SagaStatus } from 'troupe/saga';
import type { Cart } from '../order-saga.ts';
import type { Shop } from '../shop.ts';
import type { Progress } from './progress.ts';

export interface Outcomes {
  readonly statuses: Map<string, SagaStatus>;
  /** The number of orders that did not complete, by reason. */
  readonly failures: Record<string, number>;
}

export async function placeOrders(
  shop: Shop,
  carts: Generator<Cart>,
  customers: number,
  progress: Progress,
): Promise<Outcomes> {
  const { statuses, failures }: Outcomes = { statuses: new Map(), failures: {} };
  // The customers share one generator, so each cart is placed once.
  const customer = async (): Promise<void> => {
    for (const cart of carts) {
      const { id, status, failure } = await shop.checkout(await shop.newOrderId(), cart);
      statuses.set(id, status);
      if (failure !== null) {
        const isExpected = failure.code === 'TROUPE_SAGA_STEP_REJECTED' || failure.code === 'TROUPE_REFUSED';
        const reason = isExpected ? failure.message : `${failure.code} in ${failure.step}`;
        failures[reason] = (failures[reason] ?? 0) + 1;
      }
      progress.advance();
    }
  };
  await Promise.all(Array.from({ length: customers }, customer));

  // An operator would do this after fixing the cause of a parked compensation.
  for (const { id } of await shop.sagas.list({ status: 'failed' })) {
    await shop.sagas.retry(id);
    statuses.set(id, (await shop.sagas.wait(id)).status);
  }
  return { statuses, failures };
}
