/** One ZooKeeper session with promise-based calls. Every call settles, at the latest when the session ends. */

/** The fields of a node's status that locks use. */
export interface NodeStatus {
  /** The id of the transaction that created the node. */
  readonly czxid: Buffer;
}

type Callback<T> = (error: unknown, value: T) => void;

/** The part of `node-zookeeper-client` that locks use. The package has no types of its own. */
export interface ZooKeeperClient {
  readonly connectionManager: {
    readonly socket?: { destroy(): void };
    readonly connectTimeoutHandler?: NodeJS.Timeout;
    pendingBuffer: Buffer | null;
  };
  on(event: string, listener: () => void): void;
  connect(): void;
  close(): void;
  getSessionTimeout(): number;
  create(path: string, data: Buffer, mode: number, callback: Callback<string>): void;
  mkdirp(path: string, callback: Callback<string>): void;
  remove(path: string, version: number, callback: Callback<void>): void;
  getChildren(path: string, callback: Callback<string[]>): void;
  setData(path: string, data: Buffer, callback: Callback<NodeStatus>): void;
  getData(
    path: string,
    watcher: (() => void) | undefined,
    callback: (error: unknown, data: Buffer, status: NodeStatus) => void,
  ): void;
}

const NO_NODE = -101;
/** How long `close` waits for the server before it drops the connection. */
const CLOSE_MILLISECONDS = 500;

export class Session {
  /** Counts the sessions of one handle. */
  readonly number: number;
  isEnded = false;
  readonly #client: ZooKeeperClient;
  readonly #requestTimeout: number;
  readonly #pending = new Set<(error: unknown) => void>();
  #watchdog: NodeJS.Timeout | undefined;

  constructor(client: ZooKeeperClient, number: number, requestTimeout: number) {
    this.#requestTimeout = requestTimeout;
    this.#client = client;
    this.number = number;
    client.on('expired', () => this.#end('the ZooKeeper session has expired'));
    client.on('authenticationFailed', () => this.#end('ZooKeeper rejected the credentials'));
    // The client would prepend half a reply from the old connection to the first reply on the new one.
    client.on('disconnected', () => {
      client.connectionManager.pendingBuffer = null;
    });
    client.connect();
  }

  /** The timeout that the server granted, in milliseconds. */
  get timeout(): number {
    return this.#client.getSessionTimeout();
  }

  /** Makes a call. Resolves with null if the node, or its parent, does not exist. */
  call<T>(send: (client: ZooKeeperClient, callback: Callback<T>) => void): Promise<T | null> {
    return new Promise((resolve, reject) => {
      if (this.isEnded) throw new Error('the ZooKeeper session has ended');
      send(this.#client, (error, value) => {
        this.#pending.delete(reject);
        this.#restartWatchdog();
        if (error === null || error === undefined) resolve(value);
        else if ((error as { code?: unknown }).code === NO_NODE) resolve(null);
        else reject(error instanceof Error ? error : new Error(String(error)));
      });
      if (this.#pending.add(reject).size === 1) this.#restartWatchdog();
    });
  }

  close(): void {
    if (this.isEnded) return;
    this.#end('the ZooKeeper session is closed');
    this.#client.close();
    setTimeout(() => this.#disconnect(), CLOSE_MILLISECONDS).unref();
  }

  /** The client has no read timeout, so it would stay with a server that hangs. Reconnecting keeps the session. */
  #restartWatchdog(): void {
    clearInterval(this.#watchdog);
    if (this.#pending.size === 0) return;
    const interval = Math.min(this.timeout / 5, this.#requestTimeout / 3);
    this.#watchdog = setInterval(() => this.#disconnect(), interval).unref();
  }

  #disconnect(): void {
    const { socket, connectTimeoutHandler } = this.#client.connectionManager;
    // The client does not clear this timer when a connecting socket is destroyed, and it keeps the process alive.
    clearTimeout(connectTimeoutHandler);
    socket?.destroy();
  }

  #end(reason: string): void {
    this.isEnded = true;
    clearInterval(this.#watchdog);
    for (const reject of this.#pending) reject(new Error(reason));
    this.#pending.clear();
  }
}
