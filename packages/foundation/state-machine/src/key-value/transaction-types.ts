/** The transactions of the key-value machine, and its other commands on several keys. */
import type { KeyValueAnswer, KeyValueEntry, KeyValueQuery, KeyValueRefusal } from './key-value-types.ts';

/**
 * Compares the revision or the value of a key with the given one. The default `operator` is `'='`.
 *
 * A key that does not exist has revision 0, and fails every comparison of its value. Values are compared deeply,
 * ignoring key order.
 */
export type KeyValueCondition =
  | { readonly key: string; readonly revision: number; readonly operator?: '=' | '!=' | '<' | '>' }
  | { readonly key: string; readonly value: unknown; readonly operator?: '=' | '!=' };

/** One step of a transaction. It acts like the store's method of the same name, and sees the steps before it. */
export type KeyValueOperation =
  | { readonly kind: 'get'; readonly key: string }
  | { readonly kind: 'put'; readonly key: string; readonly value: unknown; readonly lease?: number | null }
  | { readonly kind: 'delete'; readonly key: string };

/** The argument of `KeyValueStore.transaction`. Each list has at most 128 items, and is empty by default. */
export interface KeyValueTransaction<Success = readonly KeyValueOperation[], Failure = readonly KeyValueOperation[]> {
  readonly conditions?: readonly KeyValueCondition[];
  /** The operations that run if all conditions hold. They may write each key once. */
  readonly success?: Success;
  /** The operations that run otherwise. They may write each key once. */
  readonly failure?: Failure;
}

/** The outcome of a transaction. */
export type KeyValueTransactionResult<
  Success = readonly KeyValueOperation[],
  Failure = readonly KeyValueOperation[],
> = {
  /** The store's revision after the transaction. */
  readonly revision: number;
} & (
  | { readonly succeeded: true; readonly results: OperationResults<Success> }
  | { readonly succeeded: false; readonly results: OperationResults<Failure> }
);

/** @internal For each operation, the result of the store's method of the same name. */
export type OperationResults<Operations> = { readonly [Index in keyof Operations]: OperationResult<Operations[Index]> };

/** @internal */
export type OperationResult<Operation> = Operation extends { readonly kind: 'get' }
  ? KeyValueEntry | null
  : Operation extends { readonly kind: 'put' }
    ? number
    : number | null;

/**
 * @internal The commands on several keys, which only `KeyValueStore` proposes.
 */
export type MultiKeyCommand =
  | ({ readonly kind: 'transaction' } & Required<KeyValueTransaction>)
  /** Deletes the first keys of a range. */
  | { readonly kind: 'delete-range'; readonly from: string; readonly to: string | undefined };

/** @internal The result of a `MultiKeyCommand`. */
export type MultiKeyResult =
  | ({ readonly kind: 'transacted' } & KeyValueTransactionResult)
  /** `next` is the first key that is left in the range. */
  | { readonly kind: 'range-deleted'; readonly count: number; readonly next: string | null }
  | { readonly kind: 'refused'; readonly reason: KeyValueRefusal | 'transaction-too-large'; readonly detail: string };

/** @internal */
export type ChangesQuery = Extract<KeyValueQuery, { kind: 'changes' }> & {
  /** The answer never ends among the changes of one `MultiKeyCommand`. */
  readonly isBatched?: true;
  /** Each put has the value null, and only the bytes of the keys limit the answer. */
  readonly omitsValues?: true;
};

/**
 * @internal `joined` has the revisions of the changes that belong to the same command as the change before them. It is
 * absent if there are none.
 */
export type ChangesAnswer = Extract<KeyValueAnswer, { kind: 'changes' }> & {
  readonly joined?: readonly number[];
  /** Only for `omitsValues`: the limits of the history are at least the defaults. */
  readonly hasLongHistory?: true;
};
