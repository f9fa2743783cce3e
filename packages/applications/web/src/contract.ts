/** What a gateway and its client send to each other. This is the only module that both sides import. */

import { type StandardRPCJsonSerialized, StandardRPCJsonSerializer } from '@orpc/client/standard';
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

/** A value in oRPC's JSON form. It is wrapped in an array, which keeps undefined apart from no value. */
export type Encoded = readonly [json: unknown, meta: never[]];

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
  /** The `user` of a receipt, or a result of `namedUser`. The call fails if the frame is from another. */
  readonly user?: string | undefined;
}

/** Names a user by id. No digest begins with this character. */
export const namedUser = (id: string): string => `=${id}`;

/** The standard headers that carry credentials. */
export const TOKENS: readonly string[] = ['authorization', 'cookie'];

/**
 * The input of the procedure `session`, which yields messages. Each frame takes the session's updates over from the one
 * before.
 */
export interface Frame<Input = Encoded> {
  readonly session: string;
  /** The gateway that has the session. Without it, the frame creates the session. */
  readonly home: string | undefined;
  /** The `user` of the last receipt. After a lost response, another user can have a session with the same id. */
  readonly owner: string | undefined;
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
  /** Those of `TOKENS` that the HTTP request had. A browser adds some that the client cannot see. */
  readonly tokens?: readonly string[];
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
  /** With `isLost`: the frame's user is not its `owner`. */
  readonly isUserChanged?: true;
  /** With `isLost`: the frame's user, as in a receipt. */
  readonly user?: string;
  readonly updates?: readonly SessionUpdate[];
  /** The response ends here, because it was replaced or has nothing left to wait for. */
  readonly isLast?: true;
  /** The response ends here, and the client must connect again. */
  readonly error?: Failure;
}

export const FRAME_OPERATIONS_MAX = 500;

/** The subprotocol of the WebSocket. A second one may follow: this name, a dot and the Authorization header in hexadecimal. */
export const SOCKET_PROTOCOL = 'troupe.v1';
/** A client sends frames on a socket for this many milliseconds. The next upgrade passes the application's guards again. */
export const SOCKET_AGE_MAX = 60_000;

/** The input of the procedure `ask.GROUP.NAME`, for a client without a session. Its output is `[reply]`, which no page of a proxy can be mistaken for. */
export interface CallRequest {
  readonly key: string;
  readonly input: unknown;
  readonly requestId: string | undefined;
  /** Whether an earlier attempt may have reached the server. */
  readonly isRepeat: boolean;
}

/** The procedure `subscribe`, for a client without a session, takes a list of these, and yields lists of updates. */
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

const toBase64 = (bytes: Uint8Array): string => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
const fromBase64 = (text: string): Uint8Array => Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));

/** Values that oRPC would otherwise change. It reserves the lower type numbers. */
const SERIALIZERS = [
  {
    type: 21,
    condition: (value: unknown): boolean => value instanceof Uint8Array,
    serialize: toBase64,
    deserialize: fromBase64,
  },
  {
    type: 22,
    condition: (value: unknown): boolean => value === Infinity || value === -Infinity,
    serialize: String,
    deserialize: Number,
  },
  {
    type: 23,
    condition: (value: unknown): boolean => value instanceof ArrayBuffer,
    serialize: (buffer: ArrayBuffer): string => toBase64(new Uint8Array(buffer)),
    deserialize: (text: string): ArrayBufferLike => fromBase64(text).buffer,
  },
];

/** Keeps the key `__proto__`, which oRPC leaves out of the JSON, but not out of its list of types. */
class Serializer extends StandardRPCJsonSerializer {
  override serialize(...args: Parameters<StandardRPCJsonSerializer['serialize']>): StandardRPCJsonSerialized {
    const [data, path = [], meta = [], maps = [], blobs = []] = args;
    if (typeof data !== 'object' || data === null || !Object.hasOwn(data, '__proto__')) return super.serialize(...args);
    const jsonOf = (key: string, value: unknown): unknown =>
      this.serialize(value, [...path, key], meta, maps, blobs)[0];
    return [
      Object.fromEntries(Object.entries(data).map(([key, value]) => [key, jsonOf(key, value)])),
      meta,
      maps,
      blobs,
    ];
  }
}

export const serializer: StandardRPCJsonSerializer = new Serializer({
  customJsonSerializers: SERIALIZERS,
});

export const decode = (encoded: Encoded): [unknown] => serializer.deserialize(...encoded) as [unknown];
