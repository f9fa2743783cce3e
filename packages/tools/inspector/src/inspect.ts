import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { actorError, plainError, type System } from '@troupe/actors';
import { TroupeError } from '@troupe/protocol';
import { ClusterLink } from './cluster-link.ts';
import { LOOPBACK } from './guards.ts';
import { type AccessOptions, checkAccess, checkInspect, type InspectOptions, urlHost } from './options.ts';
import { ProcessSource } from './process-source.ts';
import { InspectorServer } from './server.ts';

/** The URL of a running inspector, with its token. The inspector stops when it is disposed, or when the system ends. */
export interface Inspector extends URL, AsyncDisposable {
  /** Stops the server, and ends its connections. */
  close(): Promise<void>;
}

/**
 * Serves a live view of a system to the browser, and resolves with its URL. It is read-only and hides state by default.
 *
 * In a cluster, the page shows every process that has called `inspect` or `allowInspector`.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_INSPECTOR_LISTEN, TROUPE_STOPPED
 * @example
 * ```ts
 * import { createSystem } from 'troupe';
 * import { inspect } from 'troupe/inspector';
 *
 * await using system = await createSystem({ nodes: 2 });
 * console.log(`Open ${await inspect(system)}`);
 * ```
 */
export async function inspect(system: System, options: InspectOptions = {}): Promise<Inspector> {
  checkInspect(system, options);
  const { host = '127.0.0.1', port = 0, token = randomBytes(32).toString('base64url'), allowedHosts = [] } = options;
  await using cleanup = new AsyncDisposableStack();
  const guards = { token, hosts: [...LOOPBACK, ...[host, ...allowedHosts].map(urlHost)] };
  const parts = await open(system, options, cleanup);
  const inspector = new InspectorServer({ system, ...parts, guards, allowsActions: options.actions === true });
  const server = createServer((request, response) => void inspector.serve(request, response));
  // Only the system decides whether the process keeps running.
  server.unref().on('connection', (socket) => socket.unref());
  await once(server.listen(port, host), 'listening').catch((cause: unknown) => {
    const message = `The inspector cannot listen on ${urlHost(host)}:${port}: ${plainError(cause).message}. Choose another host or port.`;
    throw new TroupeError('TROUPE_INSPECTOR_LISTEN', message, { data: { host, port }, cause });
  });
  server.on('error', (err) => system.kernel.host.log.warn({ err }, 'the inspector failed to accept a connection'));
  cleanup.defer(() => void server.close().closeAllConnections());
  const address = host === '0.0.0.0' ? '127.0.0.1' : host === '::' ? '::1' : host;
  const url = new URL(`http://${urlHost(address)}:${(server.address() as AddressInfo).port}/?token=${token}`);
  const close = closeWithSystem(system, cleanup);
  const print = { [Symbol.for('nodejs.util.inspect.custom')]: () => url.href };
  return Object.assign(url, print, { close, [Symbol.asyncDispose]: close });
}

/**
 * Shows this process in the inspectors of the other processes of its cluster, until the result is disposed. It opens no
 * port. Every client that may use the cluster's NATS subjects gets the access that `options` grants.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_STOPPED
 * @example
 * ```ts
 * await using access = await allowInspector(system, { state: true });
 * ```
 */
export async function allowInspector(system: System, options: AccessOptions = {}): Promise<AsyncDisposable> {
  checkAccess('allowInspector', system, options);
  await using cleanup = new AsyncDisposableStack();
  await open(system, options, cleanup);
  return { [Symbol.asyncDispose]: closeWithSystem(system, cleanup) };
}

async function open(
  system: System,
  access: AccessOptions,
  cleanup: AsyncDisposableStack,
): Promise<{ readonly source: ProcessSource; readonly link: ClusterLink }> {
  if (system.isReleased || system.kernel.nodes.isClosed)
    throw actorError('TROUPE_STOPPED', 'Cannot inspect a system that is stopping or has stopped.');
  const source = cleanup.use(new ProcessSource(system, access));
  const link = new ClusterLink(system);
  await link.open(source, cleanup);
  return { source, link };
}

/** Takes over `cleanup`, and returns a function that runs it. It also runs when the system ends. */
function closeWithSystem(system: System, cleanup: AsyncDisposableStack): () => Promise<void> {
  const owned = cleanup.move();
  const close = (): Promise<void> => owned.disposeAsync();
  system.ended.then(close).catch(() => {});
  return close;
}
