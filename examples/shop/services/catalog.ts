/** Reads products through the distributed cache, so that most orders do not have to query the inventory's leader. */
import type { Context } from 'troupe';
import * as cache from 'troupe/cache';
import * as raft from 'troupe/raft';
import { Inventory, type Product } from './inventory.ts';

/** Returns a product, or null. Its stock may be out of date, so only a reservation can promise an item. */
export async function findProduct(ctx: Context, sku: string): Promise<Product | null> {
  const products = await cache.attach<Product | null>(ctx);
  const load = async (): Promise<Product | null> => {
    const inventory = await raft.attach(ctx, { machine: Inventory });
    return (await inventory.read({ sku })).products.get(sku) ?? null;
  };
  return await products.getOrLoad(sku, load);
}

/** Makes the next `findProduct` read the inventory. */
export async function invalidateProduct(ctx: Context, sku: string): Promise<void> {
  await (await cache.attach(ctx)).delete(sku);
}
