/** The service's database client. Each node opens one connection, which its actors share. */
import { DatabaseSync } from 'node:sqlite';
import { defineResource } from 'troupe';

export const database = defineResource('database', {
  scope: 'node',
  // Wait for the other nodes' writes instead of failing with SQLITE_BUSY.
  open: (path) => new DatabaseSync(path, { timeout: 5_000 }),
  close: (client) => client.close(),
});

/** Creates the tables and some products, unless they exist. */
export function migrate(path: string): void {
  using client = new DatabaseSync(path);
  client.exec(`
    pragma journal_mode = wal;
    create table if not exists products (sku text primary key, supply integer not null, views integer not null);
    create table if not exists orders (id integer primary key, sku text not null, quantity integer not null, request text);
    create index if not exists orders_by_sku on orders (sku);
    insert or ignore into products values ('tea', 15, 0), ('coffee', 40, 0);
  `);
}
