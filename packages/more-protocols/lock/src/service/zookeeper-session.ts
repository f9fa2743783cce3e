/** One ZooKeeper session with promise-based calls. Every call settles, at the latest when the session ends. */

import { afterRunning, type Cancel, isPermanent } from '../index.ts';
import { accessDenied, type ExternalSettings, mismatch } from './external.ts';

/** The fields of a node's status that locks use. */
export interface NodeStatus {
  /** The id of the transaction that created the node. */
  readonly czxid: Buffer;
  readonly version: number;
}

type Callback<T> = (error: unknown, value: T) => void;

/** The part of `node-zookeeper-client` that locks use. The package has no types of its own. */
export interface ZooKeeperClient {
  readonly connectionManager: {
    readonly socket?: { destroy(): void };
    readonly connectTimeoutHandler?: NodeJS.Timeout;
    readonly servers: readonly { readonly host: string; readonly port: number | string }[];
    readonly chrootPath?: string;
    readonly credentials: readonly { readonly scheme: string; readonly auth: Buffer }[];
    pendingBuffer: Buffer | null;
    /** The id of the last transaction that the client has seen. */
    zxid: Buffer;
    on(event: 'state', listener: (state: number) => void): void;
  };
  readonly options: object;
  addAuthInfo(scheme: string, auth: Buffer): void;
  on(event: string, listener: () => void): void;
  connect(): void;
  close(): void;
  getSessionTimeout(): number;
  create(path: string, data: Buffer, mode: number, callback: Callback<string>): void;
  exists(path: string, callback: Callback<NodeStatus | null>): void;
  remove(path: string, version: number, callback: Callback<void>): void;
  getChildren(path: string, callback: Callback<string[]>): void;
  setData(path: string, data: Buffer, version: number, callback: Callback<NodeStatus>): void;
  getData(
    path: string,
    watcher: (() => void) | undefined,
    callback: (error: unknown, data: Buffer, status: NodeStatus) => void,
  ): void;
}

export const ANY_VERSION = -1;
const NO_NODE = -101;
const NO_AUTH = -102;
const NODE_EXISTS = -110;
/** BAD_ARGUMENTS and NO_CHILDREN_FOR_EPHEMERALS. */
const BAD_PATH = [-8, -108];
const PERSISTENT = 0;
const DISCONNECTED = 0;
/** After this many failed connection attempts, the session also accepts a server that has seen fewer transactions. */
const ATTEMPTS_WITH_ZXID = 3;
/** How long `close` waits for the server before it drops the connection. */
const CLOSE_MILLISECONDS = 500;

export class ZooKeeperSession {
  /** Counts the sessions of one handle. */
  readonly number: number;
  /** Called when the session ends. */
  readonly endListeners = new Set<() => void>();
  readonly #client: ZooKeeperClient;
  readonly #settings: ExternalSettings;
  readonly #pending = new Set<(error: unknown) => void>();
  /** The calls that wait for a connection. The client would send them ahead of its credentials. */
  #unsent: (() => void)[] | undefined = [];
  #failedAttempts = 0;
  #forgottenZxid: Buffer | undefined;
  #endedBy: Error | undefined;
  #cancelWatchdog: Cancel | undefined;

  constructor(client: ZooKeeperClient, number: number, settings: ExternalSettings) {
    this.#settings = settings;
    this.#client = client;
    this.number = number;
    client.on('expired', () => this.#end(new Error('the ZooKeeper session has expired')));
    client.on('authenticationFailed', () => this.#end(this.#classify(new Error('AUTH_FAILED'), NO_AUTH)));
    client.on('connected', () => this.#onConnected());
    client.connectionManager.on('state', (state) => state === DISCONNECTED && this.#onDisconnected());
    client.connect();
  }

  get isEnded(): boolean {
    return this.#endedBy !== undefined;
  }

  /** The timeout that the server granted, in milliseconds. */
  get timeout(): number {
    return this.#client.getSessionTimeout();
  }

  /** The id of the last transaction that a server has reported. */
  get lastTransaction(): number {
    return Number(this.#client.connectionManager.zxid.readBigInt64BE());
  }

  /** Makes a call. Resolves with null if the node, or its parent, does not exist. */
  call<T>(send: (client: ZooKeeperClient, callback: Callback<T>) => void): Promise<T | null> {
    return new Promise((resolve, reject) => {
      if (this.#endedBy !== undefined) throw this.#endedBy;
      const settle: Callback<T | null> = (error, value) => {
        this.#pending.delete(reject);
        this.#restartWatchdog();
        const code = (error as { code?: number } | null | undefined)?.code;
        if (error === null || error === undefined) resolve(value);
        else if (code === NO_NODE) resolve(null);
        else reject(this.#classify(error instanceof Error ? error : new Error(String(error)), code));
      };
      const begin = (): void => {
        try {
          send(this.#client, settle);
        } catch (error) {
          settle(error, null);
        }
      };
      if (this.#pending.add(reject).size === 1) this.#restartWatchdog();
      if (this.#unsent === undefined) begin();
      else this.#unsent.push(begin);
    });
  }

  /** Creates a persistent node unless it exists. Ancestors are created only if missing, so they need no permission. */
  async ensure(path: string, data: Buffer = Buffer.alloc(0)): Promise<void> {
    const create = (): Promise<string | null> =>
      this.call<string>((client, done) =>
        client.create(path, data, PERSISTENT, (error, name) =>
          (error as { code?: number } | null)?.code === NODE_EXISTS ? done(null, path) : done(error, name),
        ),
      );
    if ((await create()) !== null) return;
    const parent = path.slice(0, path.lastIndexOf('/'));
    await (parent === '' ? this.mustHaveRoot() : this.ensure(parent));
    await create();
  }

  /** @throws (rejects) TROUPE_LOCK_BACKEND_MISMATCH if the chroot does not exist */
  async mustHaveRoot(): Promise<void> {
    const { chrootPath } = this.#client.connectionManager;
    if (!chrootPath) return;
    await this.sync();
    if ((await this.call((client, done) => client.exists('/', done))) !== null) return;
    throw mismatch('ZooKeeper', new Error(`the chroot ${chrootPath} does not exist`), 'Create that node.');
  }

  /** Makes the server catch up with the leader. The client has no `sync`, but a write that fails has the same effect. */
  async sync(): Promise<void> {
    const path = `${this.#settings.prefix}/%sync`;
    await this.call<void>((client, done) => client.remove(path, ANY_VERSION, done)).catch((error: unknown) => {
      if (!isPermanent(error)) throw error;
    });
  }

  close(): void {
    if (this.isEnded) return;
    this.#end(new Error('the ZooKeeper session is closed'));
    this.#client.close();
    setTimeout(() => this.#disconnect(), CLOSE_MILLISECONDS).unref();
  }

  #onConnected(): void {
    const unsent = this.#unsent ?? [];
    const seen = this.#forgottenZxid;
    this.#unsent = undefined;
    this.#failedAttempts = 0;
    if (this.isEnded) return;
    // A backup may contain this session, with nodes that it has deleted since. Closing the session removes them.
    const check = (): void => {
      this.#forgottenZxid = undefined;
      if (this.#client.connectionManager.zxid.compare(seen as Buffer) < 0) this.close();
    };
    if (seen !== undefined) this.sync().then(check, () => {});
    for (const begin of unsent) begin();
  }

  #onDisconnected(): void {
    const manager = this.#client.connectionManager;
    this.#unsent ??= [];
    // The client would prepend half a reply from the old connection to the first reply on the new one.
    manager.pendingBuffer = null;
    if (++this.#failedAttempts < ATTEMPTS_WITH_ZXID) return;
    // A server that has lost data drops a client that has seen more, without telling it that its session is gone.
    this.#forgottenZxid ??= manager.zxid;
    manager.zxid = Buffer.alloc(8);
  }

  #classify(error: Error, code: number | undefined): Error {
    if (code === NO_AUTH) return accessDenied('ZooKeeper', error, this.#settings.prefix);
    return BAD_PATH.includes(code ?? 0) ? mismatch('ZooKeeper', error, 'Choose another prefix.') : error;
  }

  /** The client has no read timeout, so it would stay with a server that hangs. Reconnecting keeps the session. */
  #restartWatchdog(): void {
    this.#cancelWatchdog?.();
    if (this.#pending.size === 0) return;
    const { scheduler, requestTimeout } = this.#settings;
    this.#cancelWatchdog = afterRunning(scheduler, Math.min(this.timeout / 5, requestTimeout / 3), () => {
      this.#disconnect();
      this.#restartWatchdog();
    });
  }

  #disconnect(): void {
    const { socket, connectTimeoutHandler } = this.#client.connectionManager;
    // The client does not clear this timer when a connecting socket is destroyed, and it keeps the process alive.
    clearTimeout(connectTimeoutHandler);
    socket?.destroy();
  }

  #end(reason: Error): void {
    this.#endedBy ??= reason;
    this.#cancelWatchdog?.();
    for (const reject of this.#pending) reject(reason);
    this.#pending.clear();
    for (const listener of this.endListeners) listener();
    this.endListeners.clear();
  }
}
