/**
 * Encodes the results of a block of commands compactly for the reply, and decodes them at the client.
 *
 * The results of a key-value store share stored values, and a message preserves that. Each caller must get its own copy.
 */

import { threshold } from '@troupe/protocol/internal';
import type { SessionResult } from '@troupe/state-machine';
import { decoded, EncodedValue, holdsStoredObject, plainCopy } from '@troupe/state-machine/internal';
import { type Block, BlockReader, BlockWriter, isBlock, type TakeValue } from './block.ts';
import type { MemberResult } from './member-machine.ts';

/** The results of one log entry in a reply. A `Float64Array` means that every command was applied and returned a number. */
export type SentResult = Block | Float64Array | MemberResult<unknown>;

const DONE = 1;
const OTHER = 0;
/** Fewer results are sent unencoded, because allocating a buffer on each side costs more. */
const BLOCK_RESULTS_MIN = threshold('replication.result-blocks.blockResultsMin', 4, [1, 2]);
const RESULTS_BYTES_MAX = 1 << 26;

/** Returns a function that encodes a block's results as one value, so that the transport need not walk them. */
export function resultSender(): (result: unknown) => SentResult {
  const blocks = new BlockWriter('result', RESULTS_BYTES_MAX);
  return (result) => {
    if (!Array.isArray(result)) return result as SentResult;
    // A block separates its values.
    if (result.length < BLOCK_RESULTS_MIN.value && !result.some(isShared)) return result as SentResult;
    const numbers = numbersOf(result);
    if (numbers !== undefined) return numbers;
    blocks.begin(0, 0);
    try {
      for (const each of result as readonly SessionResult<unknown>[])
        if (!(each.kind === 'done' ? blocks.add(DONE, each.result) : blocks.add(OTHER, each))) return result;
    } catch {
      // A result cannot be encoded. Sending it unencoded reports the error to its caller.
      return result;
    }
    return blocks.taken();
  };
}

const isShared = (each: SessionResult<unknown>): boolean => each.kind === 'done' && holdsStoredObject(each.result);

/** Returns the value of an encoded result, or a result that shares no object with another and holds none twice. */
function received(each: SessionResult<unknown>): SessionResult<unknown> {
  if (each.kind !== 'done') return each;
  if (each.result instanceof EncodedValue) return decodedResult(each.result);
  if (!holdsStoredObject(each.result)) return each;
  return { kind: 'done', result: plainCopy(each.result)?.copy ?? each.result };
}

function decodedResult(result: EncodedValue): SessionResult<unknown> {
  try {
    return { kind: 'done', result: decoded(result) };
  } catch {
    // The `decode` function of a class has thrown.
    return { kind: 'session-refused', reason: 'malformed-result' };
  }
}

function numbersOf(results: readonly SessionResult<unknown>[]): Float64Array | undefined {
  if (!isNumber(results[0] as SessionResult<unknown>)) return undefined;
  const numbers = new Float64Array(results.length);
  for (let at = 0; at < results.length; at++) {
    const each = results[at] as SessionResult<unknown>;
    if (!isNumber(each)) return undefined;
    numbers[at] = each.result;
  }
  return numbers;
}

type DoneNumber = Extract<SessionResult<number>, { kind: 'done' }>;
const isNumber = (each: SessionResult<unknown>): each is DoneNumber =>
  each.kind === 'done' && typeof each.result === 'number';

/** A command's result at the client. A bare number means that the command was applied and returned it. */
export type ReceivedResult = SessionResult<unknown> | number;

/** Returns a function that decodes the results of several blocks into one list. */
export function resultReceiver(): (sent: readonly (SentResult | undefined)[]) => ArrayLike<ReceivedResult> {
  const blocks = new BlockReader();
  return (sent) => {
    if (sent.length === 1 && sent[0] instanceof Float64Array) return sent[0];
    const results: ReceivedResult[] = [];
    const take: TakeValue = (kind, value) => {
      results.push(kind === DONE ? received({ kind: 'done', result: value }) : (value as SessionResult<unknown>));
    };
    for (const each of sent) {
      if (isBlock(each)) blocks.each(each, () => take);
      else if (each instanceof Float64Array) for (const result of each) results.push(result);
      else if (Array.isArray(each)) for (const result of each) results.push(received(result));
      else if (each !== undefined) results.push(each as SessionResult<unknown>);
    }
    return results;
  };
}
