/** Starts NATS servers on loopback for tests, examples and benchmarks. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { TroupeError } from '@troupe/protocol';
import { freePorts } from './free-ports.ts';
import { type LoopbackProxy, startProxy } from './proxy.ts';

/** Options of `startNats`. */
export interface NatsBrokerOptions {
  /**
   * The number of servers. More than one form a NATS cluster.
   *
   * @default 1
   */
  readonly servers?: number;
  /**
   * Whether to enable JetStream, which stores the membership views.
   *
   * @default true
   */
  readonly jetStream?: boolean;
  /** Text to append to each server's configuration file, such as an `authorization` block. */
  readonly config?: string;
  /**
   * Whether the servers reach each other through proxies, which `NatsServer.cut` needs.
   *
   * @default false
   */
  readonly proxyRoutes?: boolean;
}

/** One running `nats-server`. */
export interface NatsServer {
  /** The address for clients, as `127.0.0.1:port`. */
  readonly url: string;
  /** Kills the server with SIGKILL. */
  kill(): Promise<void>;
  /** Kills the server if it is running, and starts it again with the same ports and data. */
  restart(): Promise<void>;
  /** Suspends the server with SIGSTOP. */
  pause(): void;
  /** Resumes a suspended server. */
  resume(): void;
  /** Makes the server announce that it is about to stop, as in a rolling restart. */
  enterLameDuckMode(): void;
  /** Cuts the server off from the other servers, but not from its clients. It requires `proxyRoutes`. */
  cut(): void;
  /** Ends a cut. */
  heal(): void;
}

/** Running NATS servers. Dispose the broker to kill them and delete their data. */
export interface NatsBroker extends AsyncDisposable {
  /** The client addresses of all servers. */
  readonly urls: readonly string[];
  /** The servers, in the order of `urls`. */
  readonly servers: readonly NatsServer[];
}

/** How long a server may take to start, or a cluster to elect its JetStream leader, in milliseconds. */
const START_TIMEOUT = 30_000;
/** How much of a server's log is kept for error messages, in characters. */
const LOG_MAX = 4_000;

/** Debian installs the server in /usr/sbin, which is not on an ordinary user's PATH. */
function executable(): string | undefined {
  const name = process.platform === 'win32' ? 'nats-server.exe' : 'nats-server';
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin'];
  return folders.map((folder) => join(folder, name)).find(existsSync);
}

/** Returns whether `nats-server` is installed. */
export function hasNatsServer(): boolean {
  return executable() !== undefined;
}

/**
 * Starts one NATS server, or a cluster of them, on free loopback ports. Resolves when clients can connect and JetStream
 * has a leader.
 *
 * @throws (rejects) TROUPE_NATS_SERVER if `nats-server` is not installed or does not start.
 * @example
 * ```ts
 * await using broker = await startNats({ servers: 3 });
 * console.log(broker.urls);
 * await broker.servers[0]?.restart();
 * ```
 */
export async function startNats(options: NatsBrokerOptions = {}): Promise<NatsBroker> {
  const { servers: count = 1, jetStream = true, config = '', proxyRoutes = false } = options;
  const command = executable();
  if (command === undefined)
    throw new TroupeError(
      'TROUPE_NATS_SERVER',
      'nats-server is not installed. Install it with "apt install nats-server" or "brew install nats-server".',
    );
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.adopt(await mkdtemp(join(tmpdir(), 'troupe-nats-')), (path) =>
    rm(path, { recursive: true, force: true, maxRetries: 3 }),
  );
  const ports = await freePorts(2 * count + 1);
  const routes: { readonly from: number; readonly to: number; readonly url: string; proxy?: LoopbackProxy }[] = [];
  for (let from = 0; from < count; from++)
    for (let to = 0; to < count; to++) {
      if (from === to) continue;
      const url = `127.0.0.1:${ports[count + to]}`;
      const proxy = proxyRoutes ? cleanup.use(await startProxy(url)) : undefined;
      routes.push({ from, to, url: proxy?.url ?? url, ...(proxy && { proxy }) });
    }
  const servers: Server[] = [];
  for (let index = 0; index < count; index++) {
    const urls = routes.filter(({ from }) => from === index).map(({ url }) => `"nats://${url}"`);
    // Servers would bypass the proxies through the addresses that they advertise, so they advertise an unused port.
    const advertise = proxyRoutes ? `advertise: "127.0.0.1:${ports.at(-1)}",` : '';
    const lines = [
      `server_name: s${index + 1}`,
      `listen: "127.0.0.1:${ports[index]}"`,
      jetStream ? `jetstream { store_dir: ${JSON.stringify(join(directory, `s${index + 1}`))} }` : '',
      count > 1
        ? `cluster { name: test, listen: "127.0.0.1:${ports[count + index]}", ${advertise} routes: [${urls}] }`
        : '',
      config,
    ];
    const file = join(directory, `s${index + 1}.conf`);
    await writeFile(file, lines.join('\n'));
    const proxies = routes.flatMap(({ from, to, proxy }) => ((from === index || to === index) && proxy) || []);
    const server = new Server(command, file, `127.0.0.1:${ports[index]}`, proxies);
    servers.push(cleanup.adopt(server, () => server.kill()));
  }
  await Promise.all(servers.map((server) => server.restart()));
  // A server reports that it is ready before it binds its route port, and two of three can elect a leader.
  if (count > 1) await Promise.all(servers.map((server) => server.logs('Listening for route connections')));
  if (count > 1 && jetStream) await Promise.any(servers.map((server) => server.logs('cluster metadata leader')));
  const running = cleanup.move();
  return { urls: servers.map(({ url }) => url), servers, [Symbol.asyncDispose]: () => running.disposeAsync() };
}

class Server implements NatsServer {
  readonly url: string;
  private readonly command: string;
  private readonly file: string;
  private readonly proxies: readonly LoopbackProxy[];
  private child: ChildProcess | undefined = undefined;
  private log = '';
  private readonly killAtExit = (): void => void this.child?.kill('SIGKILL');

  constructor(command: string, file: string, url: string, proxies: readonly LoopbackProxy[]) {
    this.command = command;
    this.file = file;
    this.url = url;
    this.proxies = proxies;
  }

  async kill(): Promise<void> {
    const { child } = this;
    this.child = undefined;
    process.off('exit', this.killAtExit);
    if (child?.kill('SIGKILL')) await once(child, 'exit');
  }

  async restart(): Promise<void> {
    await this.kill();
    this.log = '';
    this.child = spawn(this.command, ['--config', this.file], { stdio: ['ignore', 'ignore', 'pipe'] });
    process.on('exit', this.killAtExit);
    this.child.on('error', (error) => {
      this.log += error.message;
    });
    this.child.stderr?.on('data', (text) => {
      this.log = this.log.slice(-LOG_MAX) + text;
    });
    await this.logs('Server is ready');
  }

  /** Resolves when the server's recent log contains the text. */
  async logs(text: string): Promise<void> {
    const until = performance.now() + START_TIMEOUT;
    while (!this.log.includes(text)) {
      if (this.child?.exitCode !== null || performance.now() > until)
        throw new TroupeError('TROUPE_NATS_SERVER', `nats-server did not start. Its log ends with:\n${this.log}`);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  pause(): void {
    this.child?.kill('SIGSTOP');
  }

  resume(): void {
    this.child?.kill('SIGCONT');
  }

  enterLameDuckMode(): void {
    this.child?.kill('SIGUSR2');
  }

  cut(): void {
    if (this.proxies.length === 0)
      throw new TroupeError('TROUPE_NATS_SERVER', 'Cannot cut off this server. Start several with proxyRoutes: true.');
    for (const proxy of this.proxies) proxy.cut();
  }

  heal(): void {
    for (const proxy of this.proxies) proxy.heal();
  }
}
