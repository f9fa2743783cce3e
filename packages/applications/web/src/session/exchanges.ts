/** Takes a client's frame to its session, wherever that is, and checks the operations with the request's user. */

import { isTroupeError } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import { decode, FRAME_OPERATIONS_MAX, type Frame, type Message, namedUser, type Operation } from '../contract.ts';
import { invalid, notFound, stopping, tooDeep, unauthenticated, webError } from '../errors.ts';
import { type Admitted, admit, type GatewayUser, KEY_LENGTH_MAX, scopedId } from '../routes/route.ts';
import { isDeeperThan } from '../routes/schema.ts';
import { failureOf } from '../server/failures.ts';
import { Link } from '../server/link.ts';
import type { Caller } from '../server/revocations.ts';
import { admitStream, RETRY, withCheckTimeout } from '../server/source.ts';
import { Homes } from './homes.ts';
import type { Admission, Surroundings } from './session.ts';
import { type Address, type Home, Sessions } from './sessions.ts';

/** The longest `timeout` of a call, and of a frame's `hold`, in milliseconds. */
const TIMEOUT_MAX = 300_000;
/** An encoded input that is deeper exceeds every `limits.depth`, and decoding it could overflow the stack. */
const DEPTH_MAX = 1_100;

/** Such a frame is read even if its user has too many waiting calls, because it may confirm or close something. */
export const isSmallFrame = (bytes: number): boolean => bytes <= 4_096;

/** The request or the socket that a frame has come on. */
interface Channel {
  /** The group in its path. */
  readonly group: string;
  /** The milliseconds since it passed the application's guards. */
  readonly age: number;
  readonly canUpgrade: boolean;
}

export class Exchanges {
  readonly #sessions: Sessions;
  readonly #surroundings: Surroundings;
  readonly #homes: Homes;
  /** The open links: whether each is to a session of this gateway, and its user if it carries streams. */
  readonly #links = new Map<Link, { readonly isOwn: boolean; readonly reader: string | undefined }>();
  #isClosed = false;

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
    this.#sessions = new Sessions(surroundings);
    this.#homes = new Homes(surroundings.host, this.#sessions);
  }

  /** @throws (rejects) TROUPE_WEB_REQUEST_INVALID, TROUPE_WEB_TOO_LARGE, TROUPE_WEB_UNAVAILABLE, TROUPE_WEB_USER_CHANGED */
  async open(caller: Caller, body: unknown, { group, age, canUpgrade }: Channel): Promise<Link> {
    const { host, limits, revocations } = this.#surroundings;
    const { user } = caller;
    const frame = frameOf(body, group);
    if (frame.user !== undefined && frame.user !== namedUser(user.id) && frame.user !== scopedId(user))
      throw webError(
        'TROUPE_WEB_USER_CHANGED',
        "The credentials belong to another user than the client's, so the request was not run. Create a client for each user, and pass the id that authenticate returns as user.",
      );
    const { home: homeId = this.#homes.id } = frame;
    const home = await this.#homes.find(homeId);
    if (this.#isClosed) throw stopping();
    revocations.mustBeCurrent(caller);
    const revokedAt = revocations.lastOf(user.id);
    const attached = await home?.attach(user.id, frame, { grantor: `${this.#homes.id} ${revokedAt}`, group, age });
    if (home === undefined || attached === undefined) {
      const first: Message = { isLost: true, ...(home === undefined && { isHomeUnknown: true }) };
      return new Link(host, { first, read: (deliver) => deliver(undefined), close() {} }, limits.stallTimeout);
    }
    const { accepted, retryAfter, window, unchecked, unguarded, hasStreams } = attached;
    const address = { userId: user.id, session: frame.session, link: attached.link };
    const own = home === this.#sessions ? this.#sessions.sessionOf(address) : undefined;
    const link: Link = new Link(
      host,
      {
        first: { receipt: { home: homeId, user: scopedId(user), accepted, retryAfter, window, unguarded, canUpgrade } },
        read: (deliver) =>
          own === undefined ? void Promise.resolve(home.read(address)).then(deliver) : own.read(address.link, deliver),
        close: () => {
          this.#links.delete(link);
          home.detach(address);
        },
      },
      limits.stallTimeout,
    );
    this.#links.set(link, { isOwn: own !== undefined, reader: hasStreams ? user.id : undefined });
    if (hasStreams && revocations.lastOf(user.id) > revokedAt) this.#fail(link, unauthenticated());
    if (this.#isClosed) this.#fail(link, stopping());
    for (const operation of unchecked)
      this.#check(home, address, user, operation).catch((error: unknown) =>
        link.fail({ ...failureOf(error, host.log, 'session'), isRetryable: true }),
      );
    return link;
  }

  disconnect(userId: string): void {
    this.#sessions.disconnect(userId);
    for (const [link, { isOwn, reader }] of this.#links)
      if (!isOwn && reader === userId) this.#fail(link, unauthenticated());
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#homes.close();
    this.#sessions.close();
    for (const [link, { isOwn }] of this.#links) {
      if (!isOwn) this.#fail(link, stopping());
      link.shortenStallTimeout();
    }
  }

  #fail(link: Link, error: Error): void {
    link.fail(failureOf(error, this.#surroundings.host.log, 'session'));
  }

  async #check(home: Home, address: Address, user: GatewayUser, operation: Operation<string>): Promise<void> {
    const admission = await this.#admissionOf(user, operation);
    try {
      await home.admit(address, operation.id, admission);
    } catch (error) {
      // The payload cannot be sent to another process.
      if (!isTroupeError(error) || error.kind !== 'invalid') throw error;
      await home.admit(address, operation.id, { failure: failureOf(error, this.#surroundings.host.log, 'session') });
    }
  }

  /** Repeats a check that fails for a while, so that the operation keeps its place in the order. */
  async #admissionOf(user: GatewayUser, operation: Operation<string>): Promise<Admission> {
    const { host, limits, table } = this.#surroundings;
    const deadline = host.now() + Math.min(limits.callTimeout, operation.timeout ?? Infinity);
    for (let delay: number = RETRY.min; ; delay = nextPause(RETRY, delay)) {
      try {
        const { payload } = await withCheckTimeout(host, limits, this.#admit(user, operation), operation);
        const action = table.get(operation.group)?.get(operation.name)?.action;
        return { action, payload, expiresAt: user.expiresAt ?? Infinity };
      } catch (error) {
        const failure = failureOf(error, host.log, `${operation.group}.${operation.name}`);
        if (!failure.isRetryable || host.now() + delay > deadline) return { failure };
      }
      if (this.#isClosed) throw stopping();
      await host.sleep(delay);
    }
  }

  #admit(user: GatewayUser, operation: Operation<string>): Promise<Admitted> {
    const { host, table, limits } = this.#surroundings;
    const { verb, group, name, key } = operation;
    const route = table.get(group)?.get(name);
    if (route === undefined || route.verb !== verb) throw notFound();
    const input = inputOf(operation);
    if (route.verb === 'ask') return admit(route, { user, key, name }, input, limits.depth);
    return admitStream(host.log, route, user, { group, name, key, input }, limits.depth);
  }
}

function inputOf({ input }: Operation<string>): unknown {
  try {
    return decode(JSON.parse(input))[0];
  } catch {
    throw invalid('The input is malformed.');
  }
}

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;
const isDuration = (value: unknown = 0): boolean => isCount(value) && (value as number) <= TIMEOUT_MAX;
const isName = (value: unknown): boolean => typeof value === 'string' && value.length <= 64;
const areIds = (ids: unknown): boolean => Array.isArray(ids) && ids.every(isCount);

/** Returns the known fields of a frame. Inputs become text, which has a size and can go to another process. */
function frameOf(body: unknown, group: string): Frame<string> {
  const { session, home, user, serial, received, isResumed, hold, operations, closed, paused } = (body ?? {}) as Frame;
  const isValid =
    isName(session) &&
    (home === undefined || isName(home)) &&
    (user === undefined || typeof user === 'string') &&
    isCount(serial) &&
    isCount(received) &&
    isDuration(hold) &&
    areIds(closed) &&
    areIds(paused) &&
    Array.isArray(operations) &&
    operations.length <= FRAME_OPERATIONS_MAX;
  if (!isValid) throw invalid('Expected a frame of a session.');
  const rest = { operations: operations.map(operationOf), closed, paused };
  if (rest.operations.some((each) => each.group !== group)) throw invalid(`Expected only operations of '${group}'.`);
  return { session, home, user, serial, received, isResumed: isResumed === true, hold, ...rest };
}

function operationOf(given: Operation | null): Operation<string> {
  const { id, verb, group, name, key, input, isRepeat, cursor, requestId, timeout } = given ?? ({} as Operation);
  const isValid =
    isCount(id) &&
    isDuration(timeout) &&
    Array.isArray(input) &&
    [verb, group, name, key].every((field) => typeof field === 'string') &&
    [cursor, requestId].every((field) => field === undefined || typeof field === 'string');
  if (!isValid) throw invalid('Expected a call or a stream.');
  if (isDeeperThan(input, DEPTH_MAX)) throw tooDeep();
  return {
    id,
    verb,
    group,
    name,
    // Both fail their check, but the session would keep the long key until the client has confirmed that.
    key: key.length > KEY_LENGTH_MAX ? '' : key,
    input: JSON.stringify(input),
    isRepeat: isRepeat === true,
    cursor,
    requestId,
    timeout,
  };
}
