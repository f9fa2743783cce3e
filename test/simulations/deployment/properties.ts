/** The properties of `deployment`. None of them depends on the kind of work. */
import { isTroupeError } from '@troupe/protocol';
import type { ProcessProperties } from '@troupe/sim';
import { HEALTH_PROPERTIES } from '../health-reports.ts';
import type { Run } from './run.ts';

const ALLOWED_COUNTS = { unknown: [0, 1], acknowledged: [1], 'rolled back': [0] };

const finalBook = ({ reads }: Run): readonly number[] => reads.at(-1) ?? [];

function accountedFor(run: Run): true | string {
  const entries = Map.groupBy(finalBook(run), (id) => id);
  for (const [id, { kind, outcome }] of run.work.entries()) {
    const count = entries.get(id)?.length ?? 0;
    if (!ALLOWED_COUNTS[outcome].includes(count)) return `${kind} ${id} (${outcome}) took effect ${count} times`;
  }
  return true;
}

export const ALWAYS: ProcessProperties<Run> = {
  'a process fails only with a typed error': ({ exits }) => {
    const exit = exits.at(-1);
    return exit?.reason !== 'failed' || isTroupeError(exit.error) || `'${exit.process}' failed: ${String(exit.error)}`;
  },
  'no call fails during planned events': ({ observed }) => observed.problems['failed call'] ?? true,
  'no step runs twice during planned events': ({ observed }) => observed.problems['repeated step'] ?? true,
  'every call succeeds after the faults end': ({ observed }) => observed.problems.progress ?? true,
  ...HEALTH_PROPERTIES,
};

export const FINALLY: ProcessProperties<Run> = {
  'every value that a client has seen survives': ({ observed }) => {
    const book = finalBook(observed);
    const lost = observed.reads.find((ids) => ids.some((id, index) => book[index] !== id));
    return lost === undefined || `a client read [${lost}], but the book ends as [${book}]`;
  },
  'every acknowledged message, job and event takes effect once': ({ observed }) => accountedFor(observed),
  'every acknowledged call is applied once': ({ observed: { wrongOrder } }) =>
    wrongOrder === undefined || `the order '${wrongOrder}' has the wrong count`,
  'jobs with one ordering key run in the order of their acknowledgements': ({ observed }) => {
    for (const ids of observed.ordered.values()) {
      const run = finalBook(observed).filter((id) => ids.includes(id));
      if (`${run}` !== `${ids}`) return `the jobs [${ids}] ran as [${run}]`;
    }
    return true;
  },
  'the event log matches the state': ({ observed }) =>
    `${observed.events}` === `${finalBook(observed)}` || `[${observed.events}] differs from [${finalBook(observed)}]`,
};
