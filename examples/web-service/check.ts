/** Starts the service on a temporary database, sends it requests, shuts it down and checks the results. */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { startService } from './service.ts';

export async function check(): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'web-service-'));
  const [database, spans] = [join(directory, 'shop.db'), join(directory, 'spans.ndjson')];
  process.env['SPANS_FILE'] = spans;
  try {
    const service = await startService({ database, port: 0, level: 'error' });
    const requestIds = await sendRequests(service.url).finally(async () => {
      assert.equal((await service.close()).isComplete, true);
    });
    checkDatabase(database, requestIds);
    checkSpans(spans);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Returns the request ids of the accepted orders. */
async function sendRequests(url: string): Promise<unknown[]> {
  const order = (sku: string, quantity: number): Promise<Response> =>
    fetch(`${url}/orders`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ sku, quantity }),
    });
  assert.deepEqual(await (await fetch(`${url}/products/tea`)).json(), { sku: 'tea', available: 15 });
  const replies = await Promise.all(Array.from({ length: 20 }, () => order('tea', 1)));
  assert.deepEqual(replies.map(({ status }) => status).sort(), [...Array(15).fill(201), ...Array(5).fill(409)]);
  assert.deepEqual(await (await fetch(`${url}/products/tea`)).json(), { sku: 'tea', available: 0 });
  assert.equal((await order('cake', 1)).status, 404);
  assert.equal((await order('tea', -1)).status, 400);
  console.log('Orders: 15 of 20 concurrent orders got the 15 items in stock.');

  const metrics = await (await fetch(`${url}/metrics`)).text();
  const total = (pattern: RegExp): number => [...metrics.matchAll(pattern)].reduce((sum, [, n]) => sum + Number(n), 0);
  assert.equal(total(/^troupe_handler_duration_seconds_count\{.*handler="order".*\} (\d+)$/gm), 21);
  assert.match(metrics, /^troupe_actors_restarted_total\{/m);
  assert.equal(total(/^troupe_actors_restarted_total\{.*\} (\d+)$/gm), 0);
  console.log('Metrics: 21 orders were handled, and no actor restarted.');
  return replies.filter(({ ok }) => ok).map(({ headers }) => headers.get('x-request-id'));
}

function checkDatabase(path: string, requestIds: readonly unknown[]): void {
  using client = new DatabaseSync(path);
  const orders = client.prepare('select request from orders').all();
  assert.deepEqual(orders.map(({ request }) => request).sort(), requestIds.toSorted());
  assert.equal(client.prepare("select views from products where sku = 'tea'").get()?.['views'], 2);
  console.log('Database: each order has the id of its request, and the page views were saved.');
}

function checkSpans(path: string): void {
  const lines = readFileSync(path, 'utf8').trim().split('\n');
  const spans = lines.map((line) => JSON.parse(line) as { name: string; spanId: string; parentId?: string });
  const parents = spans
    .filter(({ name }) => name === 'Inventory.order')
    .map(({ parentId }) => spans.find(({ spanId }) => spanId === parentId)?.name);
  assert.deepEqual(parents, Array(21).fill('POST /orders'));
  console.log('Tracing: each handler span on a worker thread is a child of its HTTP span.');
}
