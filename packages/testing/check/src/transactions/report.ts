/** Wraps `checkListAppend` as a `Checker` and formats its result. */

import { TroupeError } from '@troupe/protocol';
import type { Call, History } from '../history/history.ts';
import type { Checker, CheckReport } from '../report.ts';
import type { IsolationLevel } from './isolation-level.ts';
import { checkListAppend, type ListAppendResult } from './list-append.ts';
import { transactionsOf } from './recorded.ts';
import type { Transaction } from './transaction.ts';

/** The text report shows this many anomalies of each kind. `data` has more. */
const ANOMALIES_SHOWN = 3;

export function listAppendChecker(name: string, summary: string, level: IsolationLevel): Checker {
  return {
    name,
    summary,
    check(history, { initial }) {
      if (initial !== undefined) {
        throw new TroupeError(
          'TROUPE_CHECK_OPTIONS',
          `Model ${name} does not take an initial value, because lists start empty. Remove the option.`,
        );
      }
      // The cast is safe because `transactionsOf` validates each operation.
      const transactions = transactionsOf(history as History<Call>);
      return reportListAppend(name, transactions, checkListAppend(transactions, { level }));
    },
  };
}

function reportListAppend(
  model: string,
  transactions: readonly Transaction[],
  { verdict, level, anomalies, counts, ruledOut }: ListAppendResult,
): CheckReport {
  const having = (outcome: string) => transactions.filter((transaction) => transaction.outcome === outcome).length;
  const [committed, aborted, indeterminate] = [having('ok'), having('fail'), having('info')];
  const found = Object.entries(counts).map(([name, count]) => `${name} ${count}`);
  const summary =
    `${verdict}: ${transactions.length} transactions (${aborted} aborted, ${indeterminate} indeterminate), ` +
    `level ${level}, anomalies: ${found.join(', ') || 'none'}`;
  const reported = anomalies.filter(({ name }, at) => {
    return anomalies.slice(0, at).filter((earlier) => earlier.name === name).length < ANOMALIES_SHOWN;
  });
  return {
    verdict,
    lines: [
      summary,
      ...(ruledOut.length === 0 ? [] : [`ruled out: ${ruledOut.join(', ')}`]),
      ...reported.map(({ name, explanation }) => `${name}: ${explanation}`),
    ],
    data: { verdict, model, level, committed, aborted, indeterminate, counts, ruledOut, anomalies },
  };
}
