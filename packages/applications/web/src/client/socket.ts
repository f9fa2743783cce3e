/** The WebSocket of a session. It carries the frames of one group, and HTTP takes over whenever it cannot be used. */

import { SOCKET_AGE_MAX, SOCKET_PROTOCOL } from '../contract.ts';
import type { ClientOptions } from './options.ts';
import type { Transport } from './transport.ts';

/** After a socket has failed without having worked, the next is tried this many milliseconds later. */
const COOLDOWN = 60_000;

interface Opened {
  readonly socket: WebSocket;
  readonly group: string;
  readonly authorization: string | null;
  readonly openedAt: number;
}

/** A response with its status if that is not 200, or an event of the response. `i` is the id of the request. */
interface Envelope {
  readonly i: string;
  readonly p?: {
    readonly s?: number;
    readonly e?: 'message' | 'done' | 'error';
    readonly d?: { readonly json: string };
  };
}

export class Socket {
  readonly #transport: Transport;
  readonly #WebSocket: typeof WebSocket | undefined;
  readonly #onOpen: () => void;
  #opened: Opened | undefined = undefined;
  #notBefore = 0;
  #lastId = 0;

  constructor(transport: Transport, options: ClientOptions, onOpen: () => void) {
    this.#transport = transport;
    // A replaced `fetch` may add credentials, or reach the gateway in a way that a socket cannot.
    const fallback = options.fetch === undefined ? globalThis.WebSocket : undefined;
    this.#WebSocket = (options.WebSocket as typeof WebSocket | undefined) ?? fallback;
    this.#onOpen = onOpen;
  }

  canSend(group: string, headers: Headers): boolean {
    return this.#matches(group, headers) && this.#opened?.socket.readyState === 1;
  }

  /** Yields the messages that answer a frame, until their end, the socket's end or the signal. */
  async *send(frame: string, signal: AbortSignal): AsyncGenerator<string> {
    const { socket } = this.#opened as Opened;
    const id = String(++this.#lastId);
    const texts: string[] = [];
    let [isDone, wake] = [false, (): void => {}];
    const end = (): void => {
      isDone = true;
      wake();
    };
    const receive = ({ data }: { data: string }): void => {
      let envelope: Envelope;
      try {
        envelope = JSON.parse(data);
      } catch {
        return end();
      }
      const { i, p = {} } = envelope ?? {};
      if (i !== id) return;
      if (p.e === 'message') texts.push(p.d?.json as string);
      else if ((p.e ?? p.s) !== undefined) end();
      wake();
    };
    socket.addEventListener('message', receive);
    socket.addEventListener('close', end);
    signal.addEventListener('abort', end);
    try {
      socket.send(JSON.stringify({ i: id, p: { b: { json: frame } } }));
      while (texts.length > 0 || !isDone)
        if (texts.length > 0) yield* texts.splice(0);
        else await new Promise<void>((resolve) => (wake = resolve));
    } finally {
      socket.removeEventListener('message', receive);
      socket.removeEventListener('close', end);
    }
  }

  /** Called when a frame on the socket has got its receipt. */
  onWorking(): void {
    this.#notBefore = 0;
  }

  /** Opens a socket for this group and these credentials, unless there is one. */
  prepare(group: string, headers: Headers): void {
    if (this.canSend(group, headers)) return this.#onOpen();
    if (this.#matches(group, headers) && this.#opened?.socket.readyState === 0) return;
    this.close();
    const openedAt = performance.now();
    if (this.#WebSocket === undefined || !fitsUpgrade(headers) || openedAt < this.#notBefore) return;
    this.#notBefore = openedAt + COOLDOWN;
    const authorization = headers.get('authorization');
    const hex = authorization?.replace(/./gs, (letter) => letter.charCodeAt(0).toString(16).padStart(2, '0'));
    const url = this.#transport.urlOf(group).href.replace(/^http/, 'ws');
    try {
      const socket = new this.#WebSocket(url, [SOCKET_PROTOCOL, ...(hex ? [`${SOCKET_PROTOCOL}.${hex}`] : [])]);
      socket.addEventListener('open', this.#onOpen);
      socket.addEventListener('error', () => {});
      this.#opened = { socket, group, authorization, openedAt };
    } catch {
      // The page's security policy forbids it.
    }
  }

  close(): void {
    this.#opened?.socket.close();
    this.#opened = undefined;
  }

  #matches(group: string, headers: Headers): boolean {
    const opened = this.#opened;
    return (
      fitsUpgrade(headers) &&
      opened?.group === group &&
      opened.authorization === headers.get('authorization') &&
      performance.now() - opened.openedAt < SOCKET_AGE_MAX
    );
  }
}

/** No other header can be part of an upgrade, and the application may need it. */
const fitsUpgrade = (headers: Headers): boolean => [...headers.keys()].every((name) => name === 'authorization');
