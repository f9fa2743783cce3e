/** Fault budgets for a search. The used counts are packed into one integer, six bits each. */
import { assertOption } from '@troupe/protocol';
import { isCount } from '../is-count.ts';

export type Fault = 'drops' | 'duplicates' | 'crashes' | 'timeouts' | 'persistFailures';

/** `undefined` means unlimited. */
export type Budgets = Readonly<Record<Fault, number | undefined>>;

/** The largest count that fits in six bits. */
const BUDGET_MAX = 63;

const PLACES: Readonly<Record<Fault, number>> = {
  drops: 0,
  duplicates: 6,
  crashes: 12,
  timeouts: 18,
  persistFailures: 24,
};

/** Budgets default to 0, except `timeouts`, which defaults to unlimited. */
export function budgetsOf(given: { readonly [F in Fault]?: number }): Budgets {
  const { drops = 0, duplicates = 0, crashes = 0, timeouts, persistFailures = 0 } = given;
  const counts = { drops, duplicates, crashes, timeouts: timeouts ?? 0, persistFailures };
  for (const [name, count] of Object.entries(counts))
    assertOption(isCount(count, BUDGET_MAX), `exploration.${name} to be an integer from 0 to ${BUDGET_MAX}`, count);
  return { drops, duplicates, crashes, timeouts, persistFailures };
}

/** Returns the packed counts after one more `fault`, or `undefined` if its budget is exhausted. */
export function spend(budgets: Budgets, used: number, fault: Fault): number | undefined {
  const budget = budgets[fault];
  if (budget === undefined) return used;
  const place = PLACES[fault];
  return ((used >>> place) & BUDGET_MAX) < budget ? used + (1 << place) : undefined;
}

/** Returns the packed counts when every budget is exhausted. */
export function spentAll(budgets: Budgets): number {
  return Object.entries(PLACES).reduce((sum, [fault, place]) => sum + ((budgets[fault as Fault] ?? 0) << place), 0);
}
