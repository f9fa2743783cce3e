/** The connection to one replica. It reconnects with a backoff, and matches replies to requests. */
import { nextPause } from '@troupe/protocol/internal';
import type { Cancel, ClientHost } from '@troupe/service-kit';
import { LARGE_BYTES } from '../../core/pacing.ts';
import { serviceError } from '../errors.ts';
import type { NamedKeys } from '../keys.ts';
import { RESULTS_BYTES_MAX } from '../operations.ts';
import { BYTES_MAX, decodeFailure, decodeReport, encodeReport, FOREIGN, type Hello } from './bodies.ts';
import { Kind, type LinkFrame } from './framing.ts';
import { Link } from './link.ts';
import { type Address, parseAddress, type Transport } from './transport.ts';
import { RECEIPT_ID_MIN, UnreadFrames } from './unread-frames.ts';

/** @units milliseconds */
const RECONNECT = { min: 50, max: 2_000 } as const;
/** A further request fails the oldest. */
const PENDING_MAX = 1_024;
const HANDSHAKE = { [Kind.Welcome]: 0, [Kind.Failure]: BYTES_MAX.failure };
const REPLIES = {
  // The limit of results counts a character as one byte, and its encoding can take three.
  [Kind.Request]: 4 * RESULTS_BYTES_MAX,
  [Kind.Report]: BYTES_MAX.report,
  [Kind.Failure]: BYTES_MAX.failure,
};

export interface LinkRequest {
  readonly kind: string;
  readonly frame?: Uint8Array;
  readonly record?: unknown;
}

interface Pending {
  readonly request: LinkRequest;
  resolve(reply: unknown): void;
  reject(error: Error): void;
  readonly cancelTimer: Cancel;
}

type Peer = NamedKeys & { readonly address: string };

export class Dialer {
  /** Why there is no connection, or undefined if there is one. */
  problem: Error | undefined;
  /** Set while the replica's roster does not admit this party. */
  rejection: string | undefined;
  /** Resolves when the first attempt has succeeded or failed. */
  readonly attempted: Promise<void>;
  /** The listeners that are called for each connection. */
  readonly onConnected: Set<() => void> = new Set();
  readonly #host: ClientHost;
  readonly #transport: Transport;
  readonly #peer: Peer;
  readonly #hello: Hello;
  readonly #pending = new Map<number, Pending>();
  readonly #firstAttempt = Promise.withResolvers<void>();
  /** The PBFT frames of the pending requests. */
  readonly #asked = new Set<Uint8Array | undefined>();
  #link: Link;
  /** Undefined without an established connection. */
  #unread: UnreadFrames | undefined;
  #lastId = 0;
  #pause = 0;
  #cancelRetry: Cancel | undefined;
  #isClosed = false;
  #hasLoggedRejection = false;

  constructor(host: ClientHost, transport: Transport, peer: Peer, hello: Hello) {
    this.#host = host;
    this.#transport = transport;
    this.#peer = peer;
    this.#hello = hello;
    this.attempted = this.#firstAttempt.promise;
    this.problem = this.#error('it has not answered yet');
    this.#link = host.detached(() => this.#connect());
  }

  /** Sends a frame that needs no reply. It is lost if there is no connection. */
  send(kind: number, body: Uint8Array): void {
    this.#unread?.send(kind, 0, body);
  }

  /** Resolves with the replica's unchecked reply. @throws (rejects) TROUPE_PBFT_UNAVAILABLE */
  request(request: LinkRequest, timeout: number): Promise<unknown> {
    if (this.#unread === undefined) return Promise.reject(this.problem);
    const id = (this.#lastId = (this.#lastId % 2 ** 30) + 1);
    const { frame } = request;
    // The replica answers every request that it receives, so the earlier copy is enough.
    if (this.#asked.has(frame)) return Promise.resolve({ kind: 'dropped', reason: 'superseded' });
    // A large request may still be queued after its timeout.
    const channel = (frame?.length ?? 0) < LARGE_BYTES ? this.#link : this.#unread;
    if (!channel.send(frame === undefined ? Kind.Report : Kind.Request, id, frame ?? encodeReport(request)))
      return Promise.reject(this.#error('it does not read its connection'));
    if (this.#pending.size >= PENDING_MAX)
      this.#fail(this.#pending.keys().next().value as number, 'it does not answer');
    if (frame !== undefined) this.#asked.add(frame);
    return new Promise((resolve, reject) => {
      const cancelTimer = this.#host.after(timeout, () => this.#fail(id, `it did not answer within ${timeout} ms`));
      this.#pending.set(id, { request, resolve, reject, cancelTimer });
    });
  }

  /** Shortens the backoff, because the replica has shown that it runs. */
  retrySoon(): void {
    if (this.#pause <= RECONNECT.min) return;
    this.#pause = 0;
    if (this.#link.isClosed) this.#scheduleRetry();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelRetry?.();
    this.#link.close('the handle is closed');
  }

  #connect(): Link {
    const begin = this.#host.now();
    const socket = this.#transport.connect(parseAddress(this.#peer.address) as Address, () => {
      if (this.#transport.isHeldBy(socket, this.#peer)) link.send(Kind.Hello, 0, encodeReport(this.#hello));
      else this.#reject('its key is not the one in the roster');
    });
    const link = new Link(this.#host, socket, HANDSHAKE, {
      onFrame: (frame) => (link.isEstablished ? this.#onReply(frame) : this.#onHandshake(frame)),
      onClose: (reason) => {
        if (link.isEstablished && this.#host.now() - begin > RECONNECT.max) this.#pause = 0;
        this.#onClose(reason);
      },
    });
    return link;
  }

  /** Unlike an outage, a wrong key or roster needs an operator. It is logged once, because the attempts continue. */
  #reject(reason: string): void {
    if (!this.#hasLoggedRejection)
      this.#host.log.warn({ replica: this.#peer.name, reason }, 'cannot connect to a PBFT replica');
    this.#hasLoggedRejection = true;
    this.#link.close(reason);
  }

  #onHandshake({ kind, body }: LinkFrame): void {
    const reason = decodeFailure(body);
    this.rejection = Object.values(FOREIGN).find((text) => reason.startsWith(text));
    if (kind === Kind.Failure) return this.#reject(`it rejected the connection (${reason})`);
    this.#link.establish(REPLIES);
    this.#unread = new UnreadFrames(this.#host, this.#link);
    this.problem = undefined;
    this.#hasLoggedRejection = false;
    this.#firstAttempt.resolve();
    for (const listener of this.onConnected) listener();
  }

  #onReply({ kind, id, body }: LinkFrame): void {
    if (id >= RECEIPT_ID_MIN) return this.#unread?.onReceipt(id);
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    if (kind === Kind.Failure) return this.#fail(id, `it rejected the request (${decodeFailure(body)})`);
    const reply =
      kind === Kind.Request ? { kind: 'reply', frame: body } : decodeReport(body, pending.request.kind === 'proofs');
    this.#take(id)?.resolve(reply);
  }

  #onClose(reason: string): void {
    if (this.#link.isEstablished && this.#pause === 0 && !this.#isClosed)
      this.#host.log.warn({ replica: this.#peer.name, reason }, 'the link to a PBFT replica is down');
    this.problem = this.#error(reason);
    this.#unread?.close();
    this.#unread = undefined;
    for (const id of this.#pending.keys()) this.#take(id)?.reject(this.problem);
    this.#firstAttempt.resolve();
    this.#scheduleRetry();
  }

  #scheduleRetry(): void {
    if (this.#isClosed) return;
    this.#cancelRetry?.();
    this.#pause = nextPause(RECONNECT, this.#pause);
    this.#cancelRetry = this.#host.after(this.#pause, () => {
      this.#link = this.#connect();
    });
  }

  #take(id: number): Pending | undefined {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    this.#asked.delete(pending?.request.frame);
    pending?.cancelTimer();
    return pending;
  }

  #fail(id: number, reason: string): void {
    this.#take(id)?.reject(this.#error(reason));
  }

  #error(reason: string): Error {
    const { name: replica, address } = this.#peer;
    const message = `Replica ${replica} at ${address} is unavailable: ${reason}.`;
    return serviceError('TROUPE_PBFT_UNAVAILABLE', message, { replica, address, reason });
  }
}
