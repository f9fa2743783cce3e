/**
 * Locks on ZooKeeper. A claim is an ephemeral sequential node, the lowest node holds the lock, and every other claim
 * watches only its predecessor. The fencing token is the id of the transaction that created the node. Sequence numbers
 * would restart, because the parent of an unused lock is deleted.
 *
 * @paper Hunt et al.: ZooKeeper (USENIX ATC 2010), §2.4
 */
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Absent, Busy, Claim, Granted, Holder, Released } from '../index.ts';
import {
  type AsyncTicket,
  clientMissing,
  type ExternalBackend,
  type ExternalSettings,
  escapeKey,
  inOrder,
  report,
} from './external.ts';
import { type NodeStatus, Session, type ZooKeeperClient } from './zookeeper-session.ts';

/** The data of a claim's node. The times come from the owner's wall clock, and only `info` reads them. */
interface NodeData {
  readonly details: string;
  readonly acquiredAt: number;
  readonly expiresAt: number;
}

/**
 * The share of the session timeout for which an answered write proves that the session lives. The rest allows for the
 * delay with which followers report activity to the leader.
 */
export const SESSION_SHARE = 2 / 3;

const EPHEMERAL_SEQUENTIAL = 3;
const ANY_VERSION = -1;
const SEQUENCE_DIGITS = 10;
/** ZooKeeper's counter overflows here, and no longer orders the nodes. */
const SEQUENCE_MAX = 2 ** 31 - 1;
const RETRY_MILLISECONDS = 100;
const ABSENT: Absent = { kind: 'absent' };

/** @throws TROUPE_LOCK_CLIENT_MISSING */
export function openZooKeeper(settings: ExternalSettings, sessionTimeout: number): ExternalBackend {
  let zookeeper: { createClient(servers: string, options: object): ZooKeeperClient };
  try {
    zookeeper = createRequire(import.meta.url)('node-zookeeper-client');
  } catch (error) {
    throw clientMissing('node-zookeeper-client', error);
  }
  // The client's own retries could create a node twice.
  const options = { sessionTimeout, spinDelay: 2 * RETRY_MILLISECONDS, ...settings.clientOptions, retries: 0 };
  const connect = (number: number) =>
    new Session(zookeeper.createClient(settings.addresses.join(), options), number, settings.requestTimeout);
  let session = connect(1);
  let isClosed = false;
  const currentSession = (): Session => {
    if (session.isEnded && !isClosed) session = connect(session.number + 1);
    return session;
  };
  const parentOf = (key: string): string => `${settings.prefix}/${escapeKey(key)}`;
  return {
    open: (claim, wake) => inOrder(new ZooKeeperTicket(currentSession, parentOf(claim.key), claim, wake)),
    info: (key, done) => void report(describeHolder(currentSession(), parentOf(key)), done),
    close() {
      isClosed = true;
      session.close();
    },
  };
}

class ZooKeeperTicket implements AsyncTicket {
  readonly #currentSession: () => Session;
  readonly #parent: string;
  readonly #claim: Claim;
  readonly #wake: () => void;
  /** The session in which a node may exist. */
  #session: Session | undefined;
  /** The name of the node, once it is known. */
  #node: string | undefined;
  #acquiredAt: number | undefined;

  constructor(currentSession: () => Session, parent: string, claim: Claim, wake: () => void) {
    this.#currentSession = currentSession;
    this.#parent = parent;
    this.#claim = claim;
    this.#wake = wake;
  }

  async acquire(): Promise<Granted | Busy> {
    if (this.#session?.isEnded === true) this.#forget();
    const node = (await this.#findNode()) ?? (await this.#createNode());
    const session = this.#session as Session;
    const queue = await listQueue(session, this.#parent);
    const index = queue.indexOf(node);
    if (index > 0 && !this.#claim.waits) {
      await this.release();
      return { kind: 'busy', retryAfter: 0 };
    }
    if (index > 0) {
      const predecessor = await readNode(session, `${this.#parent}/${queue[index - 1]}`, this.#wake);
      return { kind: 'busy', retryAfter: predecessor === null ? 0 : Number.POSITIVE_INFINITY };
    }
    const result = index === 0 ? await this.renew() : ABSENT;
    if (result.kind === 'granted') return result;
    this.#forget();
    throw new Error(`the node ${this.#parent}/${node} was deleted`);
  }

  /** Uses a write, because a follower that has lost its leader may still answer reads. */
  async renew(): Promise<Granted | Absent> {
    const session = this.#session;
    if (session === undefined || session.isEnded) return ABSENT;
    const ttl = Math.min(this.#claim.ttl, Math.floor(session.timeout * SESSION_SHARE));
    this.#acquiredAt ??= Date.now();
    const path = `${this.#parent}/${this.#node}`;
    const status = await session.call<NodeStatus>((client, done) => client.setData(path, this.#data(ttl), done));
    return status === null ? ABSENT : { kind: 'granted', token: tokenOf(status), ttl };
  }

  /** Keeps trying for as long as the session lives, because the node would block the lock for that long. */
  async release(): Promise<Released | Absent> {
    for (let failures = 0; this.#session?.isEnded === false; failures++) {
      const session = this.#session;
      try {
        const node = await this.#findNode();
        const remove = (path: string) => session.call<void>((client, done) => client.remove(path, ANY_VERSION, done));
        const existed = node !== undefined && (await remove(`${this.#parent}/${node}`)) !== null;
        // This fails if other claims are waiting.
        remove(this.#parent).catch(() => {});
        this.#forget();
        return existed || failures > 0 ? { kind: 'released' } : ABSENT;
      } catch {
        await sleep(RETRY_MILLISECONDS, undefined, { ref: false });
      }
    }
    return ABSENT;
  }

  /** Returns the claim's node. If the reply to `create` was lost, the node may exist under an unknown name. */
  async #findNode(): Promise<string | undefined> {
    const session = this.#session;
    if (this.#node !== undefined || session === undefined) return this.#node;
    // A write makes this server catch up with the leader, and the client has no `sync`.
    await session.call<string>((client, done) => client.mkdirp(this.#parent, done));
    const prefix = this.#nodePrefix(session);
    this.#node = (await listQueue(session, this.#parent)).find((name) => name.startsWith(prefix));
    return this.#node;
  }

  async #createNode(): Promise<string> {
    const session = this.#session ?? this.#currentSession();
    this.#session = session;
    const path = `${this.#parent}/${this.#nodePrefix(session)}`;
    for (;;) {
      const data = this.#data(this.#claim.ttl);
      const created = await session.call<string>((client, done) =>
        client.create(path, data, EPHEMERAL_SEQUENTIAL, done),
      );
      if (created !== null) {
        this.#node = created.slice(created.lastIndexOf('/') + 1);
        if (Number(created.slice(-SEQUENCE_DIGITS)) < SEQUENCE_MAX) return this.#node;
        await this.release();
        throw new Error(`the sequence numbers of ${this.#parent} are used up until its queue is empty`);
      }
      // The parent does not exist, and another client may delete it again.
      await session.call<string>((client, done) => client.mkdirp(this.#parent, done));
    }
  }

  /** Includes the session, because the nodes of an expired session can still be listed for a moment. */
  #nodePrefix(session: Session): string {
    return `${this.#claim.id}-${session.number}-`;
  }

  #data(ttl: number): Buffer {
    const now = Date.now();
    const data: NodeData = { details: this.#claim.details, acquiredAt: this.#acquiredAt ?? now, expiresAt: now + ttl };
    return Buffer.from(JSON.stringify(data));
  }

  #forget(): void {
    this.#session = undefined;
    this.#node = undefined;
    this.#acquiredAt = undefined;
  }
}

/** Returns the names of a lock's nodes, oldest first. */
async function listQueue(session: Session, parent: string): Promise<string[]> {
  const names = (await session.call<string[]>((client, done) => client.getChildren(parent, done))) ?? [];
  return names.sort((a, b) => Number(a.slice(-SEQUENCE_DIGITS)) - Number(b.slice(-SEQUENCE_DIGITS)));
}

/** Unlike `exists`, `getData` leaves no watch behind if the node is gone. */
function readNode(session: Session, path: string, watcher?: () => void): Promise<[Buffer, NodeStatus] | null> {
  return session.call((client, done) => client.getData(path, watcher, (error, ...node) => done(error, node)));
}

async function describeHolder(session: Session, parent: string): Promise<Holder | Absent> {
  for (const name of await listQueue(session, parent)) {
    const node = await readNode(session, `${parent}/${name}`);
    if (node === null) continue;
    const { details, acquiredAt, expiresAt } = JSON.parse(node[0].toString()) as NodeData;
    const now = Date.now();
    return { kind: 'holder', token: tokenOf(node[1]), details, age: now - acquiredAt, remaining: expiresAt - now };
  }
  return ABSENT;
}

function tokenOf({ czxid }: NodeStatus): number {
  const token = Number(czxid.readBigUInt64BE());
  if (Number.isSafeInteger(token)) return token;
  throw new Error(`the transaction id 0x${czxid.toString('hex')} is too large for a fencing token`);
}
