/** The sessions that one gateway keeps. Its methods take and return plain data, so that other processes can call them. */

import { assert } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { Frame } from '../contract.ts';
import type { Batch } from '../server/link.ts';
import { type Admission, type Attached, type Carrier, GatewaySession, type Surroundings } from './session.ts';

/** The idle sessions that are kept in case their last answers were lost, in bytes. The oldest is ended first. */
const IDLE_BYTES_MAX = threshold('web.sessions.idleBytesMax', 2 ** 24, [0, 2 ** 13]);
const SESSION_OVERHEAD = 4_096;
/** A tab that polls counts as closed when it has sent no frame for this many milliseconds. */
const POLL_GAP_MAX = 5_000;
/** The least time between two searches for sessions to end, in milliseconds. */
const TRIM_DELAY = 10;

/** Names a link: the response to one frame. */
export interface Address {
  readonly userId: string;
  readonly session: string;
  readonly link: number;
}

/** The gateway that has a session. */
export interface Home {
  /** Resolves with undefined if the session does not exist. */
  attach(userId: string, frame: Frame<string>, carrier: Carrier): Attached | undefined | Promise<Attached | undefined>;
  admit(address: Address, id: number, admission: Admission): unknown;
  read(address: Address): Promise<Batch> | undefined | Promise<Batch | undefined>;
  detach(address: Address): unknown;
}

export class Sessions implements Home {
  readonly #surroundings: Surroundings;
  readonly #byUser = new Map<string, Map<string, GatewaySession>>();
  /** The sessions without a link, oldest first: when each busy one may be reclaimed, and the size of each idle one. */
  readonly #unlinked = new Map<GatewaySession, number>();
  readonly #idle = new Map<GatewaySession, number>();
  #idleBytes = 0;
  #cancelTrim: (() => void) | undefined = undefined;

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
    surroundings.quotas.buffered.onExceeded = () => {
      this.#cancelTrim ??= surroundings.host.after(TRIM_DELAY, () => this.#trim());
    };
    // A page that has been closed or reloaded must not keep its successor from opening streams.
    surroundings.quotas.streams.reclaim = (userId) => {
      const now = surroundings.host.now();
      const [session] =
        this.#unlinked.entries().find(([each, at]) => at <= now && each.userId === (userId ?? each.userId)) ?? [];
      session?.close();
      return session !== undefined;
    };
  }

  attach(userId: string, frame: Frame<string>, carrier: Carrier): Attached | undefined {
    const isFirst = frame.home === undefined && frame.received === 0;
    const session =
      this.#byUser.get(userId)?.get(frame.session) ?? (isFirst ? this.#create(userId, frame.session) : undefined);
    if (!session?.canAttach(frame)) return undefined;
    // It must not be reclaimed for the sake of its own new streams.
    this.#unlist(session);
    return session.attach(frame, carrier);
  }

  admit(address: Address, id: number, admission: Admission, isRemote = false): void {
    this.sessionOf(address)?.admit(address.link, id, admission, isRemote);
  }

  read(address: Address): Promise<Batch> | undefined {
    const session = this.sessionOf(address);
    return session && new Promise((resolve) => session.read(address.link, resolve));
  }

  /** Returns the session itself, which answers the calls in flight even after it has been closed. */
  sessionOf({ userId, session }: Address): GatewaySession | undefined {
    return this.#byUser.get(userId)?.get(session);
  }

  detach(address: Address): void {
    const session = this.sessionOf(address);
    if (session === undefined || session.outbox.link !== address.link) return;
    const { outbox } = session;
    this.#unlist(session);
    if (session.isIdle) {
      const bytes = SESSION_OVERHEAD + outbox.size;
      this.#idle.set(session, bytes);
      this.#idleBytes += bytes;
    } else {
      const isPolling = outbox.hasEnded && !outbox.hasFailed;
      this.#unlinked.set(session, this.#surroundings.host.now() + (isPolling ? POLL_GAP_MAX : 0));
      if (!isPolling) session.cut();
    }
    outbox.end();
    for (const oldest of this.#idle.keys()) {
      if (this.#idleBytes <= IDLE_BYTES_MAX.value) break;
      oldest.close();
    }
  }

  disconnect(userId: string): void {
    for (const session of this.#byUser.get(userId)?.values() ?? []) session.revoke();
  }

  close(): void {
    this.#cancelTrim?.();
    for (const sessions of this.#byUser.values()) for (const session of sessions.values()) session.close();
  }

  /** Ends sessions without a connection, oldest first, until the buffers fit their budget. */
  #trim(): void {
    const { host, quotas } = this.#surroundings;
    this.#cancelTrim = undefined;
    for (const session of [...this.#idle.keys(), ...this.#unlinked.keys()]) {
      const isPolling = (this.#unlinked.get(session) ?? -Infinity) > host.now();
      if (!isPolling && quotas.buffered.load(session.userId) > 1) session.close();
    }
  }

  #create(userId: string, id: string): GatewaySession {
    const own = this.#byUser.get(userId) ?? new Map<string, GatewaySession>();
    const session = new GatewaySession(this.#surroundings, userId, () => {
      this.#unlist(session);
      assert(own.get(id) === session, 'a session to keep its id until it ends');
      own.delete(id);
      if (own.size === 0) this.#byUser.delete(userId);
    });
    this.#byUser.set(userId, own.set(id, session));
    return session;
  }

  #unlist(session: GatewaySession): void {
    this.#unlinked.delete(session);
    this.#idleBytes -= this.#idle.get(session) ?? 0;
    this.#idle.delete(session);
    assert(this.#idle.size > 0 || this.#idleBytes === 0, 'only idle sessions to count as idle');
  }
}
