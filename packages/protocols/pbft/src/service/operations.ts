/**
 * The bytes of operations and results. A handle packs the commands or queries of one turn into one operation, so they
 * share one signature and one round of agreement. The first byte names the encoding and serves as the format version.
 *
 * Replicas compare results byte for byte, so results use the canonical encoding of `plainToBytes`.
 */
import { type Block, BlockReader } from '@troupe/replication';
import { plainFromBytes, plainSize, plainToBytes } from '@troupe/state-machine';
import { keptForm, keptTree, PlainReader, PlainWriter, underMessageRule } from '@troupe/state-machine/internal';

const Encoding = { BinaryBlock: 1, TextBlock: 2, Numbers: 3, Plain: 4, Switch: 5 } as const;

/**
 * The first number in the header of an operation's block. Under the message rule, a result that is no plain tree is an
 * `EncodedValue`. The logs of release 0.8, and Troupe's own queries, have 0.
 */
export const Rule = { Tree: 0, Message: 1 } as const;

/** The most commands or queries in one operation. Replicas ignore an operation that has more. */
export const CALLS_PER_OPERATION_MAX = 1_024;
/** The size limit of all results of one operation. */
export const RESULTS_BYTES_MAX: number = 16 << 20;

/** Stands in for the result of a call that the machine could not answer. */
export class Failure {
  readonly message: string;
  /** The result fits in a reply by itself, so a query can be repeated in a smaller operation. */
  readonly isCrowdedOut: boolean;
  /** The machine did not run, because the group is sealed. */
  readonly isSealed: boolean;

  constructor(message: string, isCrowdedOut = false, isSealed = false) {
    this.message = message;
    this.isCrowdedOut = isCrowdedOut;
    this.isSealed = isSealed;
  }
}

export function encodeOperation(block: Block): Uint8Array {
  if (typeof block !== 'string') return tagged(Encoding.BinaryBlock, new Uint8Array(block));
  return Buffer.from(String.fromCharCode(Encoding.TextBlock) + block, 'latin1');
}

/** This operation has no commands, so it never reaches a user's `apply`. */
export const encodeSwitch = (entry: object): Uint8Array => tagged(Encoding.Switch, plainToBytes(entry));

/** Returns the value of `encodeSwitch`, which a faulty client may have chosen, or undefined for any other operation. */
export function decodeSwitch(data: Uint8Array): unknown {
  if (data[0] !== Encoding.Switch) return undefined;
  try {
    return plainFromBytes(data.subarray(1));
  } catch {
    return undefined;
  }
}

const blocks = new BlockReader();

/**
 * Returns the commands or queries of an operation. A malformed operation, which only a faulty client sends, has none.
 *
 * @param onRule receives the operation's `Rule`
 */
export function decodeOperation(data: Uint8Array, onRule?: (rule: number) => void): unknown[] {
  const { buffer, byteOffset, length } = data;
  if (data[0] !== Encoding.TextBlock && data[0] !== Encoding.BinaryBlock) return [];
  const block =
    data[0] === Encoding.TextBlock
      ? Buffer.from(buffer, byteOffset, length).toString('latin1', 1)
      : new Uint8Array(data.subarray(1)).buffer;
  const values: unknown[] = [];
  const isWhole = blocks.each(block, (rule) => {
    onRule?.(rule);
    return (_number, value) => void values.push(value);
  });
  return isWhole && values.length <= CALLS_PER_OPERATION_MAX ? values : [];
}

/** Returns whether an operation follows the message rule, without decoding it. */
export function hasMessageRule(data: Uint8Array): boolean {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  if (bytes[0] === Encoding.TextBlock) return bytes.toString('latin1', 1, 4) === `[${Rule.Message},`;
  return bytes[0] === Encoding.BinaryBlock && bytes.length > 8 && bytes.readDoubleLE(1) === Rule.Message;
}

/**
 * Calls `run` for each command or query of an operation, under the operation's rule, and encodes the results.
 *
 * @param keepsGraphs if false, a result that is plain data becomes a tree
 * @param onResult as for `encodeResults`
 */
export function runOperation(
  data: Uint8Array,
  keepsGraphs: boolean,
  run: (value: unknown) => unknown,
  onResult?: (result: unknown) => void,
): Uint8Array {
  let rule: number = Rule.Tree;
  const values = decodeOperation(data, (its) => (rule = its));
  if (rule !== Rule.Message) return encodeResults(values, run, onResult);
  const kept = (value: unknown): unknown =>
    keepsGraphs ? keptForm(run(value)) : keptTree(run(value), RESULTS_BYTES_MAX);
  return underMessageRule(
    (all, each) => encodeResults(all, each, onResult, 'the result cannot be stored'),
    values,
    kept,
  );
}

/** Reused, because allocating a buffer costs more than encoding a small result. */
let spareWriters: [PlainWriter, PlainWriter] | undefined;
const SPARE_BYTES_MAX = 1 << 20;

/**
 * Calls `run` for each value and encodes the results. An exception becomes the arguments of a `Failure`.
 *
 * @param onResult receives each result that is not a `Failure`, before the next value runs
 * @param notPlain the failure of a result that is not plain data. Checkpoints contain it, so it must not change.
 */
export function encodeResults(
  values: readonly unknown[],
  run: (value: unknown) => unknown,
  onResult?: (result: unknown) => void,
  notPlain = 'the result is not plain data',
): Uint8Array {
  const [all, one] = spareWriters ?? [new PlainWriter(), new PlainWriter()];
  spareWriters = undefined;
  all.position = 0;
  all.beginArray(values.length);
  const numbers: number[] = [];
  let bytes = 0;
  for (const value of values) {
    try {
      const result = run(value);
      if (typeof result === 'number' && !Number.isNaN(result)) {
        numbers.push(result);
        all.write(result, 1);
        onResult?.(result);
        continue;
      }
      const size = plainSize(result, RESULTS_BYTES_MAX);
      if (size === null) all.write([notPlain, false], 1);
      else if (bytes + size > RESULTS_BYTES_MAX)
        all.write([`the results of one request exceed ${RESULTS_BYTES_MAX} bytes`, size <= RESULTS_BYTES_MAX], 1);
      else {
        bytes += size;
        // Encoded now, because the next command may mutate an object that the machine has returned.
        one.position = 0;
        one.write(result, 0);
        all.embed(one);
        onResult?.(result);
      }
    } catch (error) {
      all.write([String(error instanceof Error ? error.message : error).slice(0, 1_000), false], 1);
    }
  }
  if (all.capacity + one.capacity <= SPARE_BYTES_MAX) spareWriters = [all, one];
  if (numbers.length < values.length) return tagged(Encoding.Plain, all.written);
  return tagged(Encoding.Numbers, new Uint8Array(new Float64Array(numbers).buffer));
}

/** Checkpoints contain this failure, so its text must not change. */
const SEALED = ['The group is sealed, so the command was not applied. Attach with the next roster.', false, true];

/** Answers each command with the `Failure` of a sealed group. */
export function encodeSealedResults(commands: readonly unknown[]): Uint8Array {
  return tagged(Encoding.Plain, plainToBytes(commands.map(() => [...SEALED])));
}

/** Returns one value or `Failure` per call. The bytes are trusted, because a correct replica has vouched for them. */
export function decodeResults(data: Uint8Array): ArrayLike<unknown> {
  if (data[0] === Encoding.Numbers) return new Float64Array(new Uint8Array(data.subarray(1)).buffer);
  const reader = new PlainReader(data.subarray(1));
  const results: unknown[] = [];
  for (let left = reader.beginArray(); left > 0; left--) {
    const isValue = reader.entersEmbedded();
    const result = reader.read(0);
    results.push(isValue || typeof result === 'number' ? result : new Failure(...(result as [string, boolean])));
  }
  return results;
}

function tagged(encoding: number, body: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(body.length + 1);
  bytes[0] = encoding;
  bytes.set(body, 1);
  return bytes;
}
