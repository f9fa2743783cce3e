/** The sessions that one gateway keeps. Its methods take and return plain data, so that other processes can call them. */

import { threshold } from '@troupe/protocol/internal';
import type { Frame } from '../contract.ts';
import type { Batch } from './outbox.ts';
import { type Admission, type Attached, Session, type Surroundings } from './session.ts';

/** The idle sessions that are kept in case their last answers were lost, in bytes. The oldest is ended first. */
const IDLE_BYTES_MAX = threshold('web.sessions.idleBytesMax', 2 ** 24, [0, 2 ** 13]);
const SESSION_OVERHEAD = 4_096;
/** A tab that polls counts as closed when it has sent no frame for this many milliseconds. */
const POLL_GAP_MAX = 5_000;

/** Names a link: the response to one frame. */
export interface Address {
  readonly userId: string;
  readonly session: string;
  readonly link: number;
}

/** The gateway that has a session. */
export interface Home {
  /** Resolves with undefined if the session does not exist. */
  attach(userId: string, frame: Frame<string>): Attached | undefined | Promise<Attached | undefined>;
  admit(address: Address, id: number, admission: Admission): unknown;
  read(address: Address): Promise<Batch> | undefined | Promise<Batch | undefined>;
  detach(address: Address): unknown;
}

export class Sessions implements Home {
  readonly #surroundings: Surroundings;
  readonly #byUser = new Map<string, Map<string, Session>>();
  /** The sessions without a link, oldest first: when each busy one may be reclaimed, and the size of each idle one. */
  readonly #unlinked = new Map<Session, number>();
  readonly #idle = new Map<Session, number>();
  #idleBytes = 0;

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
    // A page that has been closed or reloaded must not keep its successor from opening streams.
    surroundings.quotas.streams.reclaim = (userId) => {
      const now = surroundings.host.now();
      const [session] =
        this.#unlinked.entries().find(([each, at]) => at <= now && each.userId === (userId ?? each.userId)) ?? [];
      session?.close();
      return session !== undefined;
    };
  }

  attach(userId: string, frame: Frame<string>): Attached | undefined {
    const known = this.#byUser.get(userId)?.get(frame.session);
    const session = known ?? (frame.home === undefined ? this.#create(userId, frame.session) : undefined);
    if (session === undefined) return undefined;
    // It must not be reclaimed for the sake of its own new streams.
    this.#unlist(session);
    const attached = session.attach(frame);
    if (attached === undefined && known === undefined) session.close();
    return attached;
  }

  admit(address: Address, id: number, admission: Admission): void {
    this.#find(address)?.admit(id, admission);
  }

  read(address: Address): Promise<Batch> | undefined {
    const session = this.#find(address);
    return session && new Promise((resolve) => session.read(address.link, resolve));
  }

  /** Returns the session itself, which answers the calls in flight even after it has been closed. */
  sessionOf(address: Address): Session | undefined {
    return this.#find(address);
  }

  detach(address: Address): void {
    const session = this.#find(address);
    if (session?.outbox.link !== address.link) return;
    const { outbox } = session;
    this.#unlist(session);
    if (session.isIdle) {
      const bytes = SESSION_OVERHEAD + outbox.size;
      this.#idle.set(session, bytes);
      this.#idleBytes += bytes;
    } else {
      const isPolling = outbox.hasEnded && !outbox.hasFailed;
      this.#unlinked.set(session, this.#surroundings.host.now() + (isPolling ? POLL_GAP_MAX : 0));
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
    for (const sessions of this.#byUser.values()) for (const session of sessions.values()) session.close();
  }

  #find({ userId, session }: Address): Session | undefined {
    return this.#byUser.get(userId)?.get(session);
  }

  #create(userId: string, id: string): Session {
    const own = this.#byUser.get(userId) ?? new Map<string, Session>();
    const session = new Session(this.#surroundings, userId, () => {
      this.#unlist(session);
      own.delete(id);
      if (own.size === 0) this.#byUser.delete(userId);
    });
    this.#byUser.set(userId, own.set(id, session));
    return session;
  }

  #unlist(session: Session): void {
    this.#unlinked.delete(session);
    this.#idleBytes -= this.#idle.get(session) ?? 0;
    this.#idle.delete(session);
  }
}
