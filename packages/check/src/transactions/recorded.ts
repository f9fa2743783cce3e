import { TroupeError } from '@troupe/protocol';
import type { Call, History, Operation } from '../history/history.ts';
import { shown, transactionName } from './append-log.ts';
import type { MicroOperation, Transaction } from './transaction.ts';

/**
 * Converts a history in Jepsen's list-append format to the input of `checkListAppend`.
 *
 * The value of each operation is an array of `["append", key, element]` and `["r", key, list]` triples. The lists that
 * were read appear only in the completion.
 *
 * @throws TROUPE_TRANSACTION_MALFORMED if an operation has another form.
 */
export function transactionsOf(history: History<Call>): Transaction[] {
  return history.operations.map((operation, position) => {
    const { process, outcome, invoked, completed } = operation;
    const operations = triplesOf(operation, position).map((triple) => microOperation(triple, position));
    const returned = completed === undefined || outcome !== 'ok' ? {} : { returnedAt: completed };
    return { process, outcome, operations, invokedAt: invoked, ...returned };
  });
}

function triplesOf({ input, output, outcome }: Operation<Call>, position: number): readonly unknown[] {
  // If a committed transaction has no recorded output, its invocation still lists its appends.
  const isTold = outcome === 'ok' && output !== undefined;
  const triples = isTold ? output : input?.value;
  if (Array.isArray(triples)) return triples;
  throw malformed(`a list of [f, key, value] in its ${isTold ? 'return' : 'invocation'}`, triples, position);
}

function microOperation(triple: unknown, position: number): MicroOperation {
  const [f, key, value] = Array.isArray(triple) ? triple : [];
  // `checkListAppend` validates the key and the value.
  if (f === 'append') return { f, key, value };
  if (f === 'r' || f === 'read') return { f: 'read', key, value: value ?? null };
  throw malformed('["append", key, element] or ["r", key, list]', triple, position);
}

function malformed(expected: string, got: unknown, position: number): TroupeError {
  const name = transactionName(position);
  const message = `Transaction ${name} is malformed: expected ${expected}, got ${shown(got)}.`;
  return new TroupeError('TROUPE_TRANSACTION_MALFORMED', message, { data: { position } });
}
