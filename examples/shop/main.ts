/** An online store on three threads. It takes generated orders while nodes are killed, and then audits its books. */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import '../textbook/outlive-reader.ts';
import { audit, readBooks } from './run/audit.ts';
import { placeOrders } from './run/customers.ts';
import { causeIncidents } from './run/incidents.ts';
import { MailServer } from './run/mail-server.ts';
import { parseOptions } from './run/options.ts';
import { Progress } from './run/progress.ts';
import { formatReport, type Report } from './run/report.ts';
import { generateCarts, generateProducts } from './run/workload.ts';
import { ALERTS } from './services/monitor.ts';
import { Payment } from './services/payments.ts';
import { NODES, openShop } from './shop.ts';

const options = parseOptions();
const products = generateProducts(options.orders);
const progress = new Progress(options.orders, options.isJson);

// The data is temporary, so an interrupted run only has to remove it.
const directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-shop-'));
process.once('exit', () => directory.remove());
process.once('SIGINT', () => process.exit(130));
process.once('SIGTERM', () => process.exit(143));

const mail = new MailServer();
// Logging is off because this program causes the failures, and reports them itself.
await using system = await createSystem({
  nodes: NODES,
  logLevel: 'fatal',
  handleSigterm: false,
});
await using shop = await openShop(system, { directory: directory.path, products, mailUrl: await mail.listen() });

const alerts: string[] = [];
using _alerts = system.subscribe(ALERTS, ({ rule, isFiring }) => {
  if (isFiring) alerts.push(rule);
  progress.note(`${isFiring ? 'alert' : 'resolved'}: ${rule}`);
});

const began = performance.now();
const [{ statuses, failures }, killed] = await Promise.all([
  placeOrders(shop, generateCarts(options.orders), options.customers, progress),
  causeIncidents(system, shop, progress),
]);
const seconds = (performance.now() - began) / 1_000;
if (options.isTampering) await system.entity(Payment, 'none').ask.charge(1);

const books = await readBooks(shop, mail);
const findings = audit({ products, carts: options.orders, statuses }, books);
const report: Report = {
  orders: options.orders,
  completed: [...statuses.values()].filter((status) => status === 'completed').length,
  failures,
  seconds,
  killed,
  alerts,
  refunds: books.refunds,
  expiredReservations: books.stock.expired,
  redeliveredEvents: books.redeliveredEvents,
  audit: findings,
  passed: Object.values(findings).every((found) => found.length === 0),
};
console.log(options.isJson ? JSON.stringify(report) : formatReport(report));
process.exitCode = report.passed ? 0 : 1;
