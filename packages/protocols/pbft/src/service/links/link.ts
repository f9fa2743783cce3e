/** One connection. It carries frames within the peer's quota, and closes if the peer is unresponsive or malformed. */
import type { Socket } from 'node:net';
import type { Cancel, ClientHost } from '@troupe/service-kit';
import { EMPTY, encodeFrames, type FrameLimits, FrameParser, HEADER_BYTES, Kind, type LinkFrame } from './framing.ts';
import { Quota, UNSENT_BYTES_MAX } from './quota.ts';

export type LinkHost = Pick<ClientHost, 'after' | 'nextTurn'>;

export interface LinkListener {
  /** An exception closes the link. */
  onFrame(frame: LinkFrame): void;
  /** @param isViolation whether the peer has broken a rule, rather than crashed or lost contact */
  onClose(reason: string, isViolation: boolean): void;
}

/** @units milliseconds */
const PING_INTERVAL = 2_000;
/** The limit for the handshake, and then for silence. It counts intervals, so a paused process does not blame its peer. */
const MISSED_PINGS_MAX = 5;

export class Link {
  isClosed = false;
  /** Whether both sides have accepted each other. */
  isEstablished = false;
  readonly #host: LinkHost;
  readonly #socket: Socket;
  readonly #parser: FrameParser;
  readonly #listener: LinkListener;
  #quota: Quota;
  #outbound: LinkFrame[] = [];
  /** This link's part of the quota's `unsentBytes`. */
  #unsentBytes = 0;
  #isWriting = false;
  /** Whether a frame of this interval has made a ping unnecessary. */
  #hasSent = false;
  #missedPings = 0;
  #cancelTimer: Cancel;

  /** @param limits the frames of the handshake */
  constructor(host: LinkHost, socket: Socket, limits: FrameLimits, listener: LinkListener) {
    this.#host = host;
    this.#socket = socket;
    this.#parser = new FrameParser(limits);
    this.#listener = listener;
    this.#quota = new Quota(() => host.nextTurn());
    this.#cancelTimer = host.after(PING_INTERVAL, () => this.#onInterval());
    socket.on('error', (error: NodeJS.ErrnoException) => this.close(error.code ?? error.message));
    socket.on('close', () => this.close('the peer closed the connection'));
    socket.on('data', (chunk: Buffer) => {
      if (this.isEstablished) this.#missedPings = 0;
      this.#parser.push(chunk);
      this.#read();
    });
  }

  /** Ends the handshake. Pass a shared quota only before the first `send`. */
  establish(limits: FrameLimits, quota: Quota = this.#quota): void {
    this.isEstablished = true;
    this.#missedPings = 0;
    this.#parser.limits = { ...limits, [Kind.Ping]: 0 };
    this.#quota = quota;
  }

  /** Queues a frame. The frames of one turn share a write. @returns false if the frame was dropped */
  send(kind: number, id: number, body: Uint8Array): boolean {
    if (this.isClosed || this.#quota.unsentBytes >= UNSENT_BYTES_MAX) return false;
    this.#hasSent = true;
    this.#countUnsent(costOf(body));
    if (this.#outbound.push({ kind, id, body }) === 1) void this.#host.nextTurn().then(() => this.#flush());
    return true;
  }

  /** Queued frames are sent if the socket takes them immediately. */
  close(reason: string, isViolation = false): void {
    if (this.isClosed) return;
    this.#flush();
    this.isClosed = true;
    this.#cancelTimer();
    this.#countUnsent(-this.#unsentBytes);
    this.#outbound = [];
    this.#socket.destroy();
    this.#listener.onClose(reason, isViolation);
  }

  #read(): void {
    try {
      while (!this.isClosed && this.#quota.mayReceive) {
        const frame = this.#parser.next();
        if (frame === undefined) return void this.#socket.resume();
        this.#quota.countReceived(frame.body.length);
        if (frame.kind !== Kind.Ping) this.#listener.onFrame(frame);
      }
    } catch (error) {
      // The message of a JSON error quotes the peer's bytes.
      this.close(`invalid input: ${error instanceof SyntaxError ? 'it is not JSON' : (error as Error).message}`, true);
    }
    if (this.isClosed) return;
    this.#socket.pause();
    this.#quota.waitForSlice(() => this.#read());
  }

  #flush(): void {
    const frames = this.#outbound;
    if (frames.length === 0 || this.#isWriting || this.#socket.destroyed) return;
    const cost = this.#unsentBytes;
    this.#outbound = [];
    this.#isWriting = true;
    this.#socket.write(encodeFrames(frames), () => {
      if (this.isClosed) return;
      this.#isWriting = false;
      this.#countUnsent(-cost);
      this.#flush();
    });
  }

  #countUnsent(bytes: number): void {
    this.#unsentBytes += bytes;
    this.#quota.unsentBytes += bytes;
  }

  #onInterval(): void {
    if (!this.#socket.isPaused() && ++this.#missedPings >= MISSED_PINGS_MAX)
      return this.close('the peer did not respond');
    if (this.isEstablished && !this.#hasSent) this.send(Kind.Ping, 0, EMPTY);
    this.#hasSent = false;
    this.#cancelTimer = this.#host.after(PING_INTERVAL, () => this.#onInterval());
  }
}

/** A queued frame also takes memory for its objects. */
const OBJECT_BYTES = 256;
const costOf = (body: Uint8Array): number => OBJECT_BYTES + HEADER_BYTES + body.length;
