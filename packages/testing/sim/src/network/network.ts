/** The simulated TCP network: its host names, its listening ports and the faults of its connections. */
import { demand } from '../definition.ts';
import { simError } from '../errors.ts';
import { countIn } from '../evidence.ts';
import type { SimThread } from '../node/sim-thread.ts';
import type { Environment } from '../processes/environment.ts';
import type { FaultLimits } from '../processes/fault-limits.ts';
import { watchClient } from './client-evidence.ts';
import { Endpoint } from './endpoint.ts';
import { PacketFaults } from './packet-faults.ts';
import { Wire } from './wire.ts';

/** The host name of the scenario. */
export const CLIENTS = 'clients';
const LOOPBACK = /^(localhost|127(\.\d+){3}|0\.0\.0\.0|\[?::1?\]?)$/i;
const LOOPBACK_ADDRESS = '127.0.0.1';
const FIRST_FREE_PORT = 32_768;

/** A TCP port, or the path of a Unix socket. */
type Port = number | string;

export interface Listener {
  readonly thread: SimThread;
  /** Called in an event of `thread`. */
  accept(endpoint: Endpoint): void;
}

export class Network {
  readonly environment: Environment;
  readonly limits: FaultLimits['connections'];
  readonly faults: PacketFaults;
  /** The target machine of each connection that the scenario has begun. */
  readonly clientTargets: string[] = [];
  /** The address of each host, by its lower-case name and by the address itself. */
  private readonly addresses = new Map<string, string>();
  /** The processes and the scenario, by address. */
  private readonly machines = new Map<string, string>();
  /** The servers of those machines, by name and port. */
  private readonly listeners = new Map<string, Listener>();
  /** The outside services, by address and port. */
  private readonly services = new Map<string, Listener>();
  private ports = 0;

  constructor(environment: Environment, processes: readonly string[], limits: FaultLimits['connections']) {
    this.environment = environment;
    this.limits = limits;
    this.faults = new PacketFaults(environment, limits);
    for (const name of [...processes, CLIENTS]) this.machines.set(this.addHost(name, '10.0'), name);
  }

  /** @throws TROUPE_SIM_NETWORK for an unknown host, and fails the run. */
  addressOf(host: string): string {
    return this.find(host) ?? this.unknown(host);
  }

  freePort(): number {
    return FIRST_FREE_PORT + (this.ports++ % FIRST_FREE_PORT);
  }

  /** Opens a port until its thread ends. Returns the function that closes it, or `undefined` if it is in use. */
  listen(port: Port, listener: Listener): (() => void) | undefined {
    const key = `${listener.thread.machine}:${port}`;
    if (this.listeners.get(key)?.thread.host.isAlive === true) return undefined;
    this.listeners.set(key, listener);
    return () => void (this.listeners.get(key) === listener && this.listeners.delete(key));
  }

  addService(host: string, port: number, listener: Listener): void {
    const key = `${this.find(host) ?? this.addHost(host, '198.18')}:${port}`;
    demand(!this.services.has(key), 'an origin that is not served yet', `${host}:${port}`);
    this.services.set(key, listener);
  }

  /** Starts a connection, and returns the client's end. @throws TROUPE_SIM_NETWORK for an unknown host. */
  connect(thread: SimThread, host: string, port: Port): Endpoint {
    const target = typeof port === 'string' ? port : `${host}:${port}`;
    const address = typeof port === 'string' ? LOOPBACK_ADDRESS : (this.find(host) ?? this.unknown(target));
    const service = this.services.get(`${address}:${port}`);
    const from = thread.machine;
    const isLocal = address === LOOPBACK_ADDRESS;
    const to = service?.thread.machine ?? (isLocal ? from : this.machines.get(address)) ?? this.unknown(target);
    const findListener = (): Listener | undefined => service ?? this.listeners.get(`${to}:${port}`);
    // A scenario that calls localhost means a process. It would take the refusals for faults, and test nothing.
    if (isLocal && thread.process === undefined && findListener() === undefined) this.unknown(target);

    const { evidence, databases } = this.environment;
    const shown = isLocal ? `${target} (from ${from})` : target;
    countIn(evidence.accepted, shown, 0);
    if (from === CLIENTS) this.clientTargets.push(to);
    this.faults.onConnect();
    const [outbound, inbound] = [new Wire(this, from, to), new Wire(this, to, from)];
    const source = isLocal ? address : (this.find(from.replace(/:\d+$/, '')) as string);
    const client = new Endpoint(thread, { address: source, family: 'IPv4', port: this.freePort() }, target, outbound);
    const arrive = (): void => {
      if (client.isClosed) return;
      const listener = findListener();
      if (listener?.thread.host.isAlive !== true) return inbound.send(() => client.reset());
      const server = new Endpoint(listener.thread, { address, family: 'IPv4', port: Number(port) }, from, inbound);
      // The operating system completes the handshake even if the process is paused.
      server.accept(client);
      countIn(evidence.accepted, shown);
      if (from === CLIENTS && !databases.has(to)) watchClient(client, server, evidence);
      listener.thread.plan(0, 'accept', () =>
        findListener() === listener ? listener.accept(server) : server.close(true),
      );
    };
    if (thread.host.isAlive) outbound.sendUnreliably(arrive, () => client.break());
    return client;
  }

  /** Returns whether a partition is between two machines. Clients reach all of them. */
  separates(from: string, to: string): boolean {
    return from !== to && from !== CLIENTS && to !== CLIENTS && this.environment.partitions.separates(from, to);
  }

  private find(host: string): string | undefined {
    return LOOPBACK.test(host) ? LOOPBACK_ADDRESS : this.addresses.get(host.toLowerCase());
  }

  private addHost(name: string, subnet: string): string {
    const number = new Set(this.addresses.values()).size + 1;
    const address = `${subnet}.${number >> 8}.${number & 255}`;
    this.addresses.set(name.toLowerCase(), address).set(address, address);
    return address;
  }

  private unknown(target: string): never {
    const processes = [...this.machines.values()].filter((name) => name !== CLIENTS).join(', ');
    const error = simError(
      'TROUPE_SIM_NETWORK',
      `Cannot reach '${target}' in a simulated run. Use the name of a process (${processes}) as the host, or add the service with world.serve(origin, handler).`,
    );
    this.environment.loop.fail(error);
    throw error;
  }
}
