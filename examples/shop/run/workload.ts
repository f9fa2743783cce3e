/** Generates the products and the carts. The same count always gives the same ones. */
import type { Cart } from '../order-saga.ts';
import type { Card } from '../services/gateway.ts';
import type { Product } from '../services/inventory.ts';

const PRODUCTS = 50;
const ORDERS_PER_USER = 10;
/** Reservations of this product last for a shorter time than some of its customers take to pay. */
const FLASH_SALE = 'sku-0';

/** Every tenth product has too little stock for the demand. */
export function generateProducts(orders: number): Product[] {
  return Array.from({ length: PRODUCTS }, (_, index) => {
    const sku = `sku-${index}`;
    const available = Math.ceil((orders / PRODUCTS) * (index % 10 === 9 ? 1 : 3));
    return { sku, cents: 500 + 80 * index, holdMilliseconds: sku === FLASH_SALE ? 500 : 30_000, available, sold: 0 };
  });
}

export function* generateCarts(orders: number): Generator<Cart> {
  let seed = 1;
  // The Park-Miller generator.
  const below = (limit: number): number => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % limit;
  };
  for (let count = 0; count < orders; count++) {
    const sku = `sku-${below(PRODUCTS)}`;
    yield {
      user: `user-${below(Math.ceil(orders / ORDERS_PER_USER))}`,
      sku,
      quantity: 1 + below(3),
      card: cardOf(below(200)),
      confirmMilliseconds: sku === FLASH_SALE && below(4) === 0 ? 600 : 0,
    };
  }
}

function cardOf(draw: number): Card {
  if (draw < 10) return 'declined';
  if (draw < 16) return 'flaky';
  return draw === 16 ? 'broken' : 'good';
}
