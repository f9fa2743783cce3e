/**
 * Applies transactions and range deletions. A transaction is checked completely before its first change.
 *
 * The limits and the texts here decide the results of stored commands, so they must not change.
 */
import { recordBatch } from './batches.ts';
import { entryOf, type KeyValueLimits, type KeyValueState, put, remove, sizeOf } from './key-value-state.ts';
import type { KeyValueCondition, KeyValueOperation, MultiKeyCommand, MultiKeyResult } from './transaction-types.ts';
import { checkExpectation, checkKey, checkValue, isAsExpected, refused, withKeptValue } from './validation.ts';

/** The most conditions of a transaction, and the most operations in each of its lists. */
const ITEMS_MAX = 128;
/** The size of the entries that a transaction reads and writes. The default history holds as much. @units bytes */
const TRANSACTION_BYTES_MAX = 1 << 22;
/** The most keys that one `delete-range` deletes, which takes about a millisecond. */
const DELETIONS_MAX = 1_000;

const OPERATION_FIELDS = new Map([
  ['get', ['kind', 'key']],
  ['put', ['kind', 'key', 'value', 'lease']],
  ['delete', ['kind', 'key']],
]);

type Refused = Extract<MultiKeyResult, { kind: 'refused' }>;

export function applyTransaction(
  state: KeyValueState,
  { conditions, success, failure }: Extract<MultiKeyCommand, { kind: 'transaction' }>,
  limits: KeyValueLimits,
): MultiKeyResult {
  const malformed =
    checkList('conditions', conditions, (condition) => checkCondition(condition, limits)) ??
    checkOperations('success', success, limits) ??
    checkOperations('failure', failure, limits);
  if (malformed !== undefined) return malformed;
  const succeeded = conditions.every((condition) => holds(state, condition));
  const operations = (succeeded ? success : failure).map((each) => (each.kind === 'put' ? withKeptValue(each) : each));
  const sizes = newSizes(state, operations, limits);
  if (!(sizes instanceof Map)) return sizes;
  const after = state.revision;
  const results = operations.map((operation) => {
    const { key } = operation;
    if (operation.kind === 'get') return entryOf(state, key);
    if (operation.kind === 'delete') return remove(state, key);
    return put(state, { key, value: operation.value, lease: operation.lease ?? undefined }, sizes.get(key) as number);
  });
  recordBatch(state, after);
  return { kind: 'transacted', succeeded, revision: state.revision, results };
}

export function deleteRange(
  state: KeyValueState,
  { from, to }: Extract<MultiKeyCommand, { kind: 'delete-range' }>,
): MultiKeyResult {
  for (const bound of [from, to === undefined ? '' : to])
    if (typeof bound !== 'string') return refused('malformed-command', 'a range between strings', bound);
  const keys: string[] = [];
  for (const key of state.keys.from(from)) {
    if (keys.length > DELETIONS_MAX || (to !== undefined && key >= to)) break;
    keys.push(key);
  }
  const [next = null] = keys.splice(DELETIONS_MAX);
  const after = state.revision;
  for (const key of keys) remove(state, key);
  recordBatch(state, after);
  return { kind: 'range-deleted', count: keys.length, next };
}

function holds(state: KeyValueState, condition: KeyValueCondition): boolean {
  const { key, operator = '=' } = condition;
  const found = state.entries.get(key);
  if ('value' in condition && found === undefined) return false;
  if (operator === '=' || operator === '!=')
    return isAsExpected(state, { key, expected: condition }) === (operator === '=');
  const { revision } = condition as { readonly revision: number };
  return operator === '<' ? (found?.revision ?? 0) < revision : (found?.revision ?? 0) > revision;
}

/** Returns the size of each written entry, which is 0 for a deletion, or the reason for rejecting the operations. */
function newSizes(
  state: KeyValueState,
  operations: readonly KeyValueOperation[],
  limits: KeyValueLimits,
): Map<string, number> | Refused {
  const sizes = new Map<string, number>();
  let [storeBytes, transactionBytes] = [state.bytes, 0];
  for (const operation of operations) {
    const { key } = operation;
    const old = sizes.get(key) ?? state.entries.get(key)?.bytes ?? 0;
    if (operation.kind === 'get') {
      transactionBytes += old;
      continue;
    }
    let bytes = 0;
    if (operation.kind === 'put') {
      const { value, lease = null } = operation;
      if (lease !== null && state.leases.get(lease) === undefined)
        return refused('unknown-lease', 'a lease that has not ended', lease);
      bytes = sizeOf(key, checkValue(value, limits) as number);
    }
    sizes.set(key, bytes);
    storeBytes += bytes - old;
    transactionBytes += bytes || sizeOf(key, 0);
  }
  if (transactionBytes > TRANSACTION_BYTES_MAX)
    return tooLarge(`reads and writes ${transactionBytes} bytes`, TRANSACTION_BYTES_MAX);
  if (storeBytes > limits.storeBytesMax && storeBytes > state.bytes)
    return refused('store-full', `at most ${limits.storeBytesMax} bytes of keys and values`, storeBytes);
  return sizes;
}

function checkList<Item>(
  name: string,
  items: readonly Item[],
  check: (item: Item) => Refused | undefined,
): Refused | undefined {
  if (!Array.isArray(items)) return refused('malformed-command', `'${name}' to be an array`, items);
  if (items.length > ITEMS_MAX) return tooLarge(`has ${items.length} items in '${name}'`, ITEMS_MAX);
  for (const [index, item] of items.entries()) {
    const refusal = check(item);
    if (refusal !== undefined) return { ...refusal, detail: `${name}[${index}]: ${refusal.detail}` };
  }
  return undefined;
}

function checkCondition(condition: KeyValueCondition, limits: KeyValueLimits): Refused | undefined {
  const refusal = checkExpectation(condition, limits) ?? checkKey(condition.key, limits);
  if (refusal !== undefined) return refusal;
  const [compared, operators] = 'revision' in condition ? ['revision', ['=', '!=', '<', '>']] : ['value', ['=', '!=']];
  const { operator = '=' } = condition;
  if (!operators.includes(operator))
    return refused('malformed-command', `one of the operators ${operators.join(' ')} for a ${compared}`, operator);
  return checkFields(condition, ['key', compared, 'operator']);
}

function checkOperations(
  name: string,
  operations: readonly KeyValueOperation[],
  limits: KeyValueLimits,
): Refused | undefined {
  const written = new Set<string>();
  return checkList(name, operations, (operation) => {
    const fields = OPERATION_FIELDS.get(operation?.kind);
    if (fields === undefined) return refused('malformed-command', "the kind 'get', 'put' or 'delete'", operation);
    const refusal = checkKey(operation.key, limits) ?? checkFields(operation, fields);
    if (refusal !== undefined || operation.kind === 'get') return refusal;
    if (written.has(operation.key))
      return refused('malformed-command', 'a key that the list does not write already', operation.key);
    written.add(operation.key);
    const size = operation.kind === 'put' ? checkValue(withKeptValue(operation).value, limits) : 0;
    return typeof size === 'object' ? size : undefined;
  });
}

/** A misspelled `operator` or `lease` would otherwise change the meaning of the transaction. */
function checkFields(item: object, known: readonly string[]): Refused | undefined {
  const unknown = Object.keys(item).find((field) => !known.includes(field));
  return unknown === undefined
    ? undefined
    : refused('malformed-command', `only the fields ${known.join(', ')}`, unknown);
}

function tooLarge(what: string, limit: number): Refused {
  const detail = `The transaction ${what}, and the limit is ${limit}. Split it.`;
  return { kind: 'refused', reason: 'transaction-too-large', detail };
}
