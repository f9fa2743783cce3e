/** The inputs and outputs of the gateway's oRPC procedures. This is the only module that both sides import. */

import type { ErrorKind } from '@troupe/protocol';

/** One exposed operation. `Verb` is the property of the client's ref that has its method. */
export interface Route<Verb extends 'ask' | 'follow' | 'stream', Input, Output> {
  /** How the client uses the route. */
  readonly verb: Verb;
  /** @internal Exists only for the compiler. */
  readonly types?: { readonly input: Input; readonly output: Output };
}

/** A gateway's routes, by group and name. */
export type Routes = Readonly<
  Record<string, Readonly<Record<string, Route<'ask' | 'follow' | 'stream', unknown, unknown>>>>
>;

/** The path of the procedures below the gateway's prefix. It carries the version of this contract. */
export const RPC_PATH = '/rpc/v1';

/** An idle connection gets an empty list of updates this often, in milliseconds. */
export const HEARTBEAT = 15_000;

/** The input of the procedure `ask.GROUP.NAME`. Its output is `[reply]`, which no page of a proxy can be mistaken for. */
export interface CallRequest {
  readonly key: string;
  readonly input: unknown;
  readonly requestId: string | undefined;
  /** Whether an earlier attempt may have reached the server. */
  readonly isRepeat: boolean;
}

/** The procedure `subscribe` takes a list of these, and yields lists of updates. */
export interface StreamRequest {
  readonly verb: 'follow' | 'stream';
  readonly group: string;
  readonly name: string;
  readonly key: string;
  readonly input: unknown;
  readonly cursor: string | undefined;
}

export interface Item {
  readonly value?: readonly [unknown];
  /** Where the stream resumes after this item. */
  readonly cursor?: string | undefined;
  /** Whether the value makes unread ones obsolete. */
  readonly replaces?: true;
  readonly isDone?: true;
  readonly error?: Failure;
}

export interface Update extends Item {
  /** The position of the stream in the request. */
  readonly index: number;
}

/** An error, as a client may see it. */
export interface Failure {
  readonly code: string;
  readonly kind: ErrorKind;
  readonly message: string;
  readonly data?: Readonly<Record<string, unknown>>;
  readonly isRetryable?: boolean;
}

/** Values that oRPC would otherwise change. It reserves the lower type numbers. */
export const SERIALIZERS = [
  {
    type: 21,
    condition: (value: unknown): boolean => value instanceof Uint8Array,
    serialize: (bytes: Uint8Array): string => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')),
    deserialize: (text: string): Uint8Array => Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0)),
  },
  {
    type: 22,
    condition: (value: unknown): boolean => value === Infinity || value === -Infinity,
    serialize: String,
    deserialize: Number,
  },
];
