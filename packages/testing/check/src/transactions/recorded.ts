import { TroupeError } from '@troupe/protocol';
import type { Call, History } from '../history/history.ts';
import { jsonOrText } from '../show/json.ts';
import { shown, transactionName } from './append-log.ts';
import type { Element, MicroOperation, Transaction } from './transaction.ts';

/**
 * Converts a history in Jepsen's list-append format to the input of `checkListAppend`.
 *
 * The value of each operation is an array of `["append", key, element]` and `["r", key, list]` triples. The lists that
 * were read appear only in the completion.
 *
 * As in Jepsen, a read of null in the output of a committed transaction saw the empty list. Anywhere else, null means
 * that the result is unknown.
 *
 * @throws TROUPE_TRANSACTION_MALFORMED if an operation has another form.
 */
export function transactionsOf(history: History<Call>): Transaction[] {
  return history.operations.map(({ process, outcome, invoked, completed, input, output }, position) => {
    // If a committed transaction has no recorded output, its invocation still lists its appends.
    const hasResult = outcome === 'ok' && output !== undefined;
    const triples = hasResult ? output : input?.value;
    if (!Array.isArray(triples))
      throw malformed(`a list of [f, key, value] in its ${hasResult ? 'return' : 'invocation'}`, triples, position);
    const operations = triples.map((triple) => microOperation(triple, hasResult, position));
    const returned = completed === undefined || outcome !== 'ok' ? {} : { returnedAt: completed };
    return { process, outcome, operations, invokedAt: invoked, ...returned };
  });
}

function microOperation(triple: unknown, hasResult: boolean, position: number): MicroOperation {
  // `checkListAppend` validates the key and the value.
  const [name, given, value] = Array.isArray(triple) ? triple : [];
  // A keyword keeps its colon in some JSON exports, and in EDN if the same name also occurs as a string.
  const f = typeof name === 'string' ? name.replace(/^:/, '') : name;
  const key = atomOf(given);
  if (f === 'append') return { f, key, value: atomOf(value) };
  if (f !== 'r' && f !== 'read') throw malformed('["append", key, element] or ["r", key, list]', triple, position);
  if (value === null && hasResult) return { f: 'read', key, value: [] };
  const needsConversion = Array.isArray(value) && value.some((element) => atomOf(element) !== element);
  return { f: 'read', key, value: needsConversion ? value.map(atomOf) : (value ?? null) };
}

/** The checker compares keys and elements by identity, so bigints and composite values are represented by their JSON. */
function atomOf(value: unknown): Element {
  const isComposite = typeof value === 'bigint' || (typeof value === 'object' && value !== null);
  return isComposite ? jsonOrText(value) : (value as Element);
}

function malformed(expected: string, got: unknown, position: number): TroupeError {
  const name = transactionName(position);
  const message = `Transaction ${name} is malformed: expected ${expected}, got ${shown(got)}.`;
  return new TroupeError('TROUPE_TRANSACTION_MALFORMED', message, { data: { position } });
}
