/** What a gateway and its client send to each other. This is the only module that both sides import. */

import { RPCJsonSerializer } from '@orpc/client';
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

/**
 * The path of sessions below `PREFIX/GROUP`, so that a frame passes the application's guards on that group. It carries
 * the version of this contract. No plain route has this path, because `rpc` is not a valid name.
 */
export const SESSION_PATH = '/v2/rpc';

/** An idle connection gets an empty list of updates this often, in milliseconds. */
export const HEARTBEAT = 15_000;

/** A value in oRPC's JSON form. It is wrapped in an array, which keeps undefined apart from no value. */
export type Encoded = readonly [json: unknown, meta?: never[]];

/** A route and a key, with the input of a call or a stream. */
export interface Target<Input> {
  readonly group: string;
  readonly name: string;
  readonly key: string;
  readonly input: Input;
}

/** A call, or the start of a stream. */
export interface Operation<Input = Encoded> extends Target<Input> {
  /** Increases within a session, which ignores an id that is not above those it has. */
  readonly id: number;
  readonly verb: 'ask' | 'follow' | 'stream';
  /** Whether another session may have run the call, or may have lost values of the stream. */
  readonly isRepeat: boolean;
  readonly cursor?: string | undefined;
  readonly requestId?: string | undefined;
  /** How long the gateway may go on retrying the call, in milliseconds. */
  readonly timeout?: number | undefined;
}

/** Names a user by id. No digest begins with this character. */
export const namedUser = (id: string): string => `=${id}`;

/**
 * A request of a session. Its response yields messages, and takes the session's updates over from the frame before. All
 * of its operations belong to the group in its path.
 */
export interface Frame<Input = Encoded> {
  readonly session: string;
  /** The gateway that has the session. Without it, the frame creates the session. */
  readonly home: string | undefined;
  /** A result of `namedUser`, or the `user` of a receipt. The gateway rejects the frame if it is from another user. */
  readonly user: string | undefined;
  /** Increases with each frame, so that a late one is ignored. */
  readonly serial: number;
  /** The serial of the last update that the client has. */
  readonly received: number;
  /** Whether the client has lost its connection since the last receipt. */
  readonly isResumed: boolean;
  /** Ends the response after this many milliseconds, so that other tabs can use its connection. */
  readonly hold: number | undefined;
  /** The oldest operations that have not been accepted. */
  readonly operations: readonly Operation<Input>[];
  readonly closed: readonly number[];
  /** All streams whose readers are full. */
  readonly paused: readonly number[];
}

/** The answer to a frame. */
export interface Receipt {
  readonly home: string;
  /** A digest of the user's id. */
  readonly user: string;
  /** The id of the last operation that the session has. */
  readonly accepted: number;
  /** Set if a limit has kept operations out: when to send them again, in milliseconds. */
  readonly retryAfter: number | undefined;
  /** The session's streams wait while the client has not confirmed this many characters of updates. */
  readonly window: number;
  readonly canUpgrade: boolean;
  /** The groups whose operations wait for a frame that passes the application's guards on that group. */
  readonly unguarded: readonly string[];
}

/** An item of a stream, or the answer to a call. With `isError`, the value is a `Failure`. */
export type SessionUpdate = readonly [
  serial: number,
  id: number,
  value: Encoded | null,
  flags: Omit<Item, 'value' | 'error'> & { readonly isError?: true },
];

/** The first message has a receipt or `isLost`. An empty one is a heartbeat. */
export interface Message {
  readonly receipt?: Receipt;
  /** The session no longer exists. */
  readonly isLost?: true;
  /** With `isLost`: the session's gateway has stopped, or is a replica outside this gateway's cluster. */
  readonly isHomeUnknown?: true;
  readonly updates?: readonly SessionUpdate[];
  /** The response ends here, because it was replaced or has nothing left to wait for. */
  readonly isLast?: true;
  /** The response ends here, and the client must connect again. */
  readonly error?: Failure;
}

export const FRAME_OPERATIONS_MAX = 500;

/** The subprotocol of the WebSocket. A second one may follow: this name, a dot and the Authorization header in hexadecimal. */
export const SOCKET_PROTOCOL = 'troupe.v2';
/** A request or an upgrade allows streams for this many milliseconds. They are then authorized again. */
export const PERMISSION_LIFETIME = 60_000;
/** A client sends frames on a socket for this many milliseconds, so that it renews a permission with a new request. */
export const SOCKET_AGE_MAX: number = PERMISSION_LIFETIME - 10_000;

/** A stream, and where it resumes. */
export interface StreamRequest<Input = unknown> extends Target<Input> {
  readonly verb: 'follow' | 'stream';
  readonly cursor: string | undefined;
}

export interface Item {
  readonly value?: readonly [unknown];
  /** Where the stream resumes after this item. */
  readonly cursor?: string | undefined;
  /** Whether the value makes unread ones obsolete. */
  readonly replaces?: true;
  readonly isDone?: true;
  /** Whether later operations on the key wait until a frame confirms this answer. */
  readonly mustConfirm?: true;
  readonly error?: Failure;
}

/** An error, as a client may see it. */
export interface Failure {
  readonly code: string;
  readonly kind: ErrorKind;
  readonly message: string;
  readonly data?: Readonly<Record<string, unknown>>;
  readonly isRetryable?: boolean;
}

const toBase64 = (bytes: Uint8Array): string => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
const fromBase64 = (text: unknown): Uint8Array =>
  Uint8Array.from(atob(text as string), (letter) => letter.charCodeAt(0));

export const serializer: RPCJsonSerializer = new RPCJsonSerializer({
  handlers: {
    bytes: { condition: (value) => value instanceof Uint8Array, serialize: toBase64, deserialize: fromBase64 },
    buffer: {
      condition: (value) => value instanceof ArrayBuffer,
      serialize: (buffer: ArrayBuffer) => toBase64(new Uint8Array(buffer)),
      deserialize: (text) => fromBase64(text).buffer,
    },
  },
});

/** Returns the JSON of an `Encoded`. */
export function encode(wrapped: readonly [unknown]): string {
  const { json, meta = [], blobs } = serializer.serializeJson(wrapped);
  if (blobs !== undefined) throw new TypeError('A Blob is not supported. Send a Uint8Array.');
  return JSON.stringify([json, meta]);
}

export const decode = ([json, meta]: Encoded): [unknown] => serializer.deserializeJson({ json, meta }) as [unknown];
