/**
 * The actor that owns some of the products. All requests for one product go to the same actor, which handles them one
 * at a time, so two orders cannot both take the last item.
 */
import { type Context, defineActor, registerClass } from 'troupe';
import { requestContext } from 'troupe/telemetry';
import { database } from './database.ts';

export class UnknownProduct extends Error {}
export class OutOfStock extends Error {}
// Registering the classes makes `instanceof` work on the thread that runs the HTTP server.
registerClass('shop.UnknownProduct', UnknownProduct);
registerClass('shop.OutOfStock', OutOfStock);

const SAVE_INTERVAL = 10_000;

interface State {
  readonly path: string;
  /** The page views that have not been saved yet, by product. */
  readonly views: Map<string, number>;
}

export const Inventory = defineActor(import.meta, 'Inventory', {
  init: (path: string): State => ({ path, views: new Map() }),
  // These errors reject the ask. Any other error also restarts the actor.
  rejects: [UnknownProduct, OutOfStock],
  hooks: {
    started: (_state, ctx) => void ctx.every(SAVE_INTERVAL, 'save'),
    // The database is still open here. It is closed after all actors have stopped.
    stopped: (state, _reason, ctx) => saveViews(state, ctx),
  },
  on: {
    view(state, { sku }: { sku: string }, ctx) {
      const available = availableOf(state, sku, ctx);
      state.views.set(sku, (state.views.get(sku) ?? 0) + 1);
      return { sku, available };
    },
    order(state, { sku, quantity }: { sku: string; quantity: number }, ctx) {
      const available = availableOf(state, sku, ctx);
      if (quantity > available) throw new OutOfStock(`Only ${available} of ${sku} left.`);
      const { requestId = null } = requestContext();
      const { lastInsertRowid } = ctx
        .resource(database, state.path)
        .prepare('insert into orders (sku, quantity, request) values (?, ?, ?)')
        .run(sku, quantity, requestId);
      ctx.log.child({ requestId }).info('ordered %d of %s', quantity, sku);
      return { id: Number(lastInsertRowid), sku, quantity };
    },
    save: (state, _: void, ctx) => saveViews(state, ctx),
  },
});

function availableOf({ path }: State, sku: string, ctx: Context): number {
  const row = ctx
    .resource(database, path)
    .prepare(
      'select supply - (select total(quantity) from orders where sku = :sku) as n from products where sku = :sku',
    )
    .get({ sku });
  if (row === undefined) throw new UnknownProduct(`There is no product ${sku}.`);
  return Number(row['n']);
}

function saveViews({ path, views }: State, ctx: Context): void {
  for (const [sku, count] of views) {
    ctx.resource(database, path).prepare('update products set views = views + ? where sku = ?').run(count, sku);
    views.delete(sku);
  }
}
