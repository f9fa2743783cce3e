/** Accepts a replica's connections, binds each to its roster entry, and limits what one entry can take. */
import { once } from 'node:events';
import net from 'node:net';
import type { ClientHost } from '@troupe/service-kit';
import { serviceError } from '../errors.ts';
import type { KeySet, NamedKeys } from '../keys.ts';
import { fieldsOf } from '../reports.ts';
import { BYTES_MAX, decodeReport, encodeFailure, encodeReport, FOREIGN, LINK_VERSION } from './bodies.ts';
import { EMPTY, Kind, type LinkFrame } from './framing.ts';
import { Link } from './link.ts';
import { Quota } from './quota.ts';
import type { Address, Transport } from './transport.ts';

/** The connections of the handles of one entry. A replica has one more of its own. */
const CONNECTIONS_MAX = 32;
/** The connections that have not proved their entry yet. A further one closes the oldest from the busiest address. */
const HANDSHAKES_MAX = 128;
/** The unanswered requests of one entry. Further ones are rejected. */
const OPEN_REQUESTS_MAX = 256;
/** The least time between two warnings about one entry, or about strangers. @units milliseconds */
const WARNING_INTERVAL = 10_000;

/** The replica behind an acceptor. A synchronous exception closes the sender's connection. */
export interface Served {
  /** The size limits of PBFT's frames. */
  readonly bytesMax: { readonly message: number; readonly request: number };
  onReplicaConnected(name: string): void;
  onMessage(from: string, frame: Uint8Array): void;
  onRequest(from: string, frame: Uint8Array): Promise<unknown>;
  onReport(from: string, request: unknown): Promise<unknown>;
  /** Resolves when the replica has handled all input so far. */
  whenHandled(): Promise<unknown>;
}

interface Peer {
  readonly entry: NamedKeys;
  readonly isReplica: boolean;
  readonly quota: Quota;
  readonly handles: Set<Link>;
  replica?: Link;
  openRequests: number;
}

const turnAway = (socket: net.Socket): void => void socket.destroy();

/** Binds a port. It closes every connection until an acceptor takes over. @throws (rejects) TROUPE_PBFT_CANNOT_LISTEN */
export async function reservePort(address: Address): Promise<net.Server> {
  const server = net.createServer(turnAway).on('error', () => {});
  await once(server.listen(address), 'listening').catch((cause: Error) => {
    const message = `Cannot listen on ${address.host}:${address.port}: ${cause.message}. Check that this party is not running already. If the roster's address is not one of this machine, pass the option 'listen'.`;
    throw serviceError('TROUPE_PBFT_CANNOT_LISTEN', message, { ...address }, cause);
  });
  return server;
}

export class Acceptor {
  readonly #host: ClientHost;
  readonly #transport: Transport;
  readonly #group: string;
  readonly #served: Served;
  readonly #server: net.Server;
  readonly #peers = new Map<unknown, Peer>();
  /** The remote address of each link that is in its handshake, oldest first. */
  readonly #handshakes = new Map<Link, string | undefined>();
  readonly #warnedAt = new Map<Peer | undefined, number>();

  constructor(
    host: ClientHost,
    transport: Transport,
    group: string,
    roster: Omit<KeySet, 'privateKeys'>,
    served: Served,
    server: net.Server,
  ) {
    this.#host = host;
    this.#transport = transport;
    this.#group = group;
    this.#served = served;
    this.#server = server.off('connection', turnAway).on('connection', (socket) => this.#accept(socket));
    server.on('error', (error) => this.#warn(undefined, undefined, error.message));
    for (const entry of [...roster.replicas, ...roster.clients]) {
      const quota = new Quota(() => Promise.allSettled([served.whenHandled(), host.nextTurn()]));
      const isReplica = roster.replicas.includes(entry);
      this.#peers.set(entry.name, { entry, isReplica, quota, handles: new Set(), openRequests: 0 });
    }
  }

  close(): void {
    if (this.#server.listening) this.#server.close();
    const established = this.#peers.values().flatMap(({ handles, replica }) => [...handles, replica]);
    for (const link of [...this.#handshakes.keys(), ...established]) link?.close('the replica has stopped');
  }

  #accept(plain: net.Socket): void {
    const address = plain.remoteAddress;
    const socket = this.#transport.accept(plain);
    let peer: Peer | undefined;
    const link: Link = new Link(
      this.#host,
      socket,
      { [Kind.Hello]: BYTES_MAX.hello },
      {
        onFrame: (frame) => {
          if (peer !== undefined) return this.#onFrame(link, peer, frame);
          const outcome = this.#admit(link, socket, decodeReport(frame.body));
          if (typeof outcome !== 'string') {
            peer = outcome;
            return;
          }
          link.send(Kind.Failure, 0, encodeFailure(outcome));
          link.close(outcome, true);
        },
        onClose: (reason, isViolation) => {
          this.#handshakes.delete(link);
          peer?.handles.delete(link);
          if (isViolation) this.#warn(peer, address, reason);
        },
      },
    );
    if (this.#handshakes.set(link, address).size <= HANDSHAKES_MAX) return;
    const byAddress = Map.groupBy(this.#handshakes.keys(), (each) => this.#handshakes.get(each));
    const [oldest] = byAddress.values().reduce((most, links) => (links.length > most.length ? links : most));
    oldest?.close('too many handshakes are in progress', true);
  }

  /** Establishes a link and returns its peer, or returns why it is rejected. */
  #admit(link: Link, socket: net.Socket, hello: unknown): Peer | string {
    const { version, group, name, role } = fieldsOf(hello);
    if (version !== LINK_VERSION) return `the link protocol must have version ${LINK_VERSION}`;
    const peer = this.#peers.get(name);
    if (peer === undefined || !this.#transport.isHeldBy(socket, peer.entry)) return FOREIGN.entry;
    if (group !== this.#group) return `${FOREIGN.group} from ${this.#group}`;
    const { message, request } = this.#served.bytesMax;
    const limits: Record<number, number> = { [Kind.Request]: request, [Kind.Report]: BYTES_MAX.report };
    if (role === 'replica' && peer.isReplica) {
      // A restarted replica must not wait until its former connection has timed out.
      peer.replica?.close('the replica has connected again');
      peer.replica = link;
      limits[Kind.Message] = message;
      this.#served.onReplicaConnected(peer.entry.name);
    } else if (peer.handles.size < CONNECTIONS_MAX) peer.handles.add(link);
    else return `${peer.entry.name} already has ${CONNECTIONS_MAX} connections`;
    this.#handshakes.delete(link);
    link.establish(limits, peer.quota);
    link.send(Kind.Welcome, 0, EMPTY);
    return peer;
  }

  #onFrame(link: Link, peer: Peer, { kind, id, body }: LinkFrame): void {
    const { name } = peer.entry;
    const served = this.#served;
    if (kind === Kind.Message) return served.onMessage(name, body);
    if (peer.openRequests >= OPEN_REQUESTS_MAX) return void link.send(Kind.Failure, id, encodeFailure('overloaded'));
    const answer = kind === Kind.Request ? served.onRequest(name, body) : served.onReport(name, decodeReport(body));
    void this.#reply(link, peer, id, answer);
  }

  async #reply(link: Link, peer: Peer, id: number, answer: Promise<unknown>): Promise<void> {
    peer.openRequests++;
    try {
      const reply = await answer;
      const { frame } = fieldsOf(reply);
      if (frame instanceof Uint8Array) link.send(Kind.Request, id, frame);
      else link.send(Kind.Report, id, encodeReport(reply));
    } catch (error) {
      // The message may contain local paths, which other parties need not learn.
      link.send(Kind.Failure, id, encodeFailure(String(fieldsOf(error)['code'] ?? 'internal error')));
    }
    peer.openRequests--;
  }

  #warn(peer: Peer | undefined, address: string | undefined, reason: string): void {
    const now = this.#host.now();
    if (now < (this.#warnedAt.get(peer) ?? -Infinity) + WARNING_INTERVAL) return;
    this.#warnedAt.set(peer, now);
    this.#host.log.warn({ peer: peer?.entry.name, address, reason }, 'a PBFT replica has rejected a connection');
  }
}
