/** The result of a run, which `--json` prints as it is. */

export interface Report {
  readonly orders: number;
  readonly completed: number;
  /** The number of orders that did not complete, by reason. */
  readonly failures: Readonly<Record<string, number>>;
  readonly seconds: number;
  readonly killed: readonly string[];
  /** The rules that fired, in order. */
  readonly alerts: readonly string[];
  readonly refunds: number;
  readonly expiredReservations: number;
  readonly redeliveredEvents: number;
  /** The discrepancies that each check found. */
  readonly audit: Readonly<Record<string, readonly string[]>>;
  readonly passed: boolean;
}

export function formatReport(report: Report): string {
  const { orders, completed, seconds, refunds, expiredReservations, redeliveredEvents } = report;
  const row = (count: number, label: string): string => `${count.toLocaleString('en').padStart(9)}  ${label}`;
  const failures = Object.entries(report.failures).sort(([, a], [, b]) => b - a);
  return [
    '',
    row(orders, `orders in ${seconds.toFixed(1)} s, with ${report.killed.join(' and ')} killed`),
    row(completed, 'completed'),
    ...failures.map(([reason, count]) => row(count, `failed: ${reason}`)),
    row(refunds, 'payments refunded'),
    row(expiredReservations, 'reservations expired'),
    row(redeliveredEvents, 'events redelivered'),
    row(report.alerts.length, 'alerts'),
    '',
    ...Object.entries(report.audit).map(([check, found]) =>
      found.length === 0 ? `ok    ${check}` : `FAIL  ${check}: ${found.length} found, such as ${found[0]}`,
    ),
    '',
    report.passed ? 'The audit passed.' : 'The audit failed.',
  ].join('\n');
}
