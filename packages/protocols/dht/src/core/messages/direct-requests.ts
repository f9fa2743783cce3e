/** The requests that a client sends straight to replicas, and their validation. Arrays in one request are parallel. */

import { type Threshold, threshold } from '@troupe/protocol/internal';
import {
  checkOperation,
  isStrongKey,
  isValue,
  KEY_LENGTH_MAX,
  type Operation,
  type OperationOptions,
  type Result,
  VALUE_LENGTH_MAX,
  type Value,
} from '../data/operations.ts';
import { type Failure, invalid } from '../errors.ts';
import { isArrayOf, isFields, isInteger, isString } from '../guards.ts';
import type { Layout, Ring } from '../ring/ring.ts';
import { areParallel } from './messages.ts';
import type { BatchReply } from './requests.ts';

/** Reads keys from one replica. */
export interface FetchRequest {
  readonly kind: 'fetch';
  readonly epoch: number;
  /** The keys whose values and versions are wanted. */
  readonly keys: readonly string[];
  /** The keys of which only the versions are wanted, because another replica sends the values. */
  readonly compared: readonly string[];
  /** Whether the reply waits until these versions are on disk. */
  readonly durable: boolean;
  /** Whether the client expects a large reply. Otherwise the reply ends before the value that would make it large. */
  readonly large: boolean;
}

/** The size limit of an ordinary reply to a {@link FetchRequest}. */
export const REPLY_BYTES_MAX: Threshold = threshold('dht.direct-requests.replyBytesMax', 2 ** 17, [64, 1_024]);
/** A large reply ends with the value that reaches this size. */
export const LARGE_REPLY_BYTES: Threshold = threshold('dht.direct-requests.largeReplyBytes', 2 ** 20, [64, 1_024]);

/** Asks for a replica's clock, and for permission to send it one `store` request. */
export interface ReserveRequest {
  readonly kind: 'reserve';
  readonly epoch: number;
  readonly token: number;
}

/** The options of a write that differ from the store's defaults. */
export type StoreOptions = OperationOptions & { readonly ttl?: number | undefined };

/** Stores writes that the client has stamped, and ends a reservation. */
export interface StoreRequest {
  readonly kind: 'store';
  readonly reservation: number;
  /** The stamp of a write is this number plus its offset. */
  readonly stamp: number;
  readonly writer: number;
  /** The time from which a time to live counts. */
  readonly now: number;
  readonly offsets: readonly number[];
  readonly keys: readonly string[];
  /** `null` deletes the key. */
  readonly values: readonly (Value | null)[];
  /** `null` if every write uses the defaults. */
  readonly options: readonly StoreOptions[] | null;
  /** How many of the writes this replica counts in its status, so that each is counted once in the store. */
  readonly counted: number;
}

/** A request from a client to a replica. */
export type DirectRequest = FetchRequest | ReserveRequest | StoreRequest;

/** A replica's reply. A `store` request gets a {@link BatchReply} if the ring has changed since the reservation. */
export type DirectReply =
  | {
      readonly kind: 'fetched';
      /** The value of each of `keys`, or its whole result in a store that keeps siblings. A large reply ends early. */
      readonly values: readonly (Value | Result | null)[];
      /** The hashes of the versions of those keys, and of `compared`. An absent key has -1. */
      readonly versions: readonly number[];
      readonly compared: readonly number[];
      readonly token: number;
    }
  | { readonly kind: 'reserved'; readonly reservation: number; readonly stamp: number; readonly now: number }
  | { readonly kind: 'stored' }
  /** The request had no effect. `ring` is the member's ring, if it is newer than the client's. */
  | { readonly kind: 'declined'; readonly ring: Ring | null }
  | BatchReply
  | Failure;

/** Leaves room for further stamps below the largest safe integer. */
const STAMP_MAX = 2 ** 52 + 2 ** 51;
const OFFSET_MAX = 2 ** 16;

export function checkDirectRequest(layout: Layout, request: DirectRequest): Failure | undefined {
  if (!isWellFormed(layout, request)) return invalid(`a well-formed ${request.kind} request`, request);
  if (request.kind !== 'store') return undefined;
  for (let i = 0; i < request.keys.length; i++) {
    if (request.options === null && isPlainWrite(layout, request.keys[i], request.values[i])) continue;
    const problem = checkOperation(layout, writeAt(request, i));
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Accepts the usual write without building an operation. */
function isPlainWrite(layout: Layout, key: unknown, value: Value | null | undefined): boolean {
  if (typeof key !== 'string' || key.length > KEY_LENGTH_MAX || isStrongKey(layout, key)) return false;
  return (value?.length ?? 0) <= VALUE_LENGTH_MAX;
}

/** Returns one write of a request as an operation. */
export function writeAt({ keys, values, options }: StoreRequest, index: number): Operation {
  const key = keys[index] as string;
  const value = values[index] as Value | null;
  const write: Operation = value === null ? { kind: 'delete', key } : { kind: 'put', key, value };
  return options === null ? write : { ...options[index], ...write };
}

function isWellFormed(layout: Layout, request: DirectRequest): boolean {
  if (request.kind === 'fetch') {
    return isInteger(request.epoch) && isArrayOf(request.keys, isString) && isArrayOf(request.compared, isString);
  }
  if (layout.conflicts !== 'last-writer') return false;
  if (request.kind === 'reserve') return isInteger(request.epoch) && isInteger(request.token);
  const { stamp, writer, now, offsets, keys, values, options, counted } = request;
  return (
    isInteger(stamp, 0, STAMP_MAX) &&
    isInteger(now, 0, STAMP_MAX) &&
    isInteger(writer) &&
    isInteger(counted) &&
    areParallel(offsets, isOffset, values, isValueOrNull) &&
    Array.isArray(keys) &&
    keys.length === values.length &&
    (options === null || (isArrayOf(options, isFields) && options.length === keys.length))
  );
}

const isOffset = (offset: unknown): boolean => isInteger(offset, 0, OFFSET_MAX);
const isValueOrNull = (value: unknown): boolean => value === null || isValue(value);
