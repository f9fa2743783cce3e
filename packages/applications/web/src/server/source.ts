/** Authorizes and reads the source of one stream, for a session or for a request of its own. */

import { hash } from 'node:crypto';
import type { Logger } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import type { ClientHost } from '@troupe/service-kit';
import { encode, type Item, type Target } from '../contract.ts';
import { gap, webError } from '../errors.ts';
import { type Admitted, admit, type GatewayUser, type StreamRoute } from '../routes/route.ts';
import { logFailure, mayRetry } from './failures.ts';
import type { Limits } from './options.ts';

/** The bounds on the delay before a service is tried again, in milliseconds. */
export const RETRY = { min: 50, max: 2_000 } as const;

/** The memory of an update besides the characters of its text, in bytes. */
const UPDATE_OVERHEAD = 192;

export interface Serialized {
  /** The cursor of a view is the digest of its value, so a reconnect does not repeat it. */
  readonly cursor: string | undefined;
  /** The last two elements of a `SessionUpdate`, as JSON. */
  readonly text: string;
  /** Its share of the budget. */
  readonly bytes: number;
  readonly replaces?: true | undefined;
  /** The outboxes that keep it. */
  holders: number;
}

export interface Sink {
  readonly signal: AbortSignal;
  readonly cursor: string | undefined;
  /** Whether a handler's stream fails instead of starting again, once it has been open. */
  readonly reportsGaps: boolean;
  /** Returns a promise if the source must wait. */
  push(item: Item, serialized: Serialized): Promise<void> | undefined;
}

/** The followers of a log get the same item. */
const serializedItems = new WeakMap<Item, Serialized>();

export function serialize({ value, error, cursor: given, replaces, isDone, mustConfirm }: Item): Serialized {
  const content = error === undefined ? value : ([error] as const);
  const json = content === undefined ? 'null' : encode(content);
  const cursor = replaces ? hash('sha256', json, 'base64url').slice(0, 22) : given;
  const text = `${json},${JSON.stringify({ cursor, replaces, isDone, mustConfirm, isError: error && true })}`;
  // One character outside Latin-1 doubles the size of a string.
  const bytes = UPDATE_OVERHEAD + text.length * (/[\u0100-\uffff]/.test(json) ? 2 : 1);
  return { cursor, text, bytes, replaces, holders: 0 };
}

export function serializeOnce(item: Item): Serialized {
  const known = serializedItems.get(item);
  if (known !== undefined) return known;
  const serialized = serialize(item);
  if (item.cursor !== undefined) serializedItems.set(item, serialized);
  return serialized;
}

export function admitStream(
  log: Logger,
  route: StreamRoute,
  user: GatewayUser,
  { group, name, key, input }: Target<unknown>,
  depth: number,
): Promise<Admitted> {
  // Every reconnect is authorized, so a short outage of the application's database must not end the stream.
  const authorize: StreamRoute['authorize'] = async (access) => {
    try {
      return await route.authorize(access);
    } catch (err) {
      if (isTroupeError(err)) throw err;
      log.error({ route: `${group}.${name}`, err }, "a gateway's authorize threw; return false to deny");
      throw webError('TROUPE_WEB_UNAVAILABLE', 'The permission could not be checked. Try again later.');
    }
  };
  return admit({ ...route, authorize }, { user, key, name }, input, depth);
}

/** Later operations or values wait for a check, so it must end. Its late result is ignored. */
export function withCheckTimeout<T>(
  host: ClientHost,
  { callTimeout }: Limits,
  check: Promise<T>,
  { group, name }: Target<unknown>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancelTimer = host.after(callTimeout, () => {
      host.log.error(
        { route: `${group}.${name}`, callTimeout },
        "a gateway's authorize, schema or toPayload timed out",
      );
      reject(
        webError(
          'TROUPE_WEB_UNAVAILABLE',
          `The request could not be checked within ${callTimeout} ms, and was not run. Try again later.`,
        ),
      );
    });
    void check.then(resolve, reject).then(cancelTimer);
  });
}

/** Resolves when the source has ended or the signal has aborted. A followed source is opened again after an outage. */
export async function readSource(host: ClientHost, route: StreamRoute, admitted: Admitted, sink: Sink): Promise<void> {
  const { signal } = sink;
  let { cursor } = sink;
  let wasOpen = false;
  for (let delay: number = RETRY.min; !signal.aborted; delay = nextPause(RETRY, delay)) {
    try {
      for await (const item of route.open(admitted, signal, cursor)) {
        wasOpen = true;
        // A value that cannot be serialized throws here, where it ends only its own stream.
        const serialized = serializeOnce(item);
        if (item.replaces && serialized.cursor === cursor) continue;
        cursor = serialized.cursor ?? cursor;
        const waiting = sink.push(item, serialized);
        if (waiting !== undefined) await waiting;
        if (signal.aborted) return;
        if (item.value !== undefined) delay = RETRY.min;
      }
      return;
    } catch (error) {
      if (signal.aborted) return;
      if (!mayReopen(route, error)) throw error;
      logFailure(error, host.log, admitted.name);
      if (route.isLive && wasOpen && sink.reportsGaps) throw gap();
      await pause(host, delay, signal);
    }
  }
}

/** After a stop, the client may find another replica. */
const mayReopen = ({ verb }: StreamRoute, error: unknown): boolean =>
  verb === 'follow' && mayRetry(error) && !(isTroupeError(error) && error.kind === 'closed');

/** Resolves after a delay, or when the signal aborts. */
export function pause(host: ClientHost, delay: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      cancel();
      signal.removeEventListener('abort', wake);
      resolve();
    };
    const cancel = host.after(delay, wake);
    if (signal.aborted) wake();
    else signal.addEventListener('abort', wake);
  });
}
