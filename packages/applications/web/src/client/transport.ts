/** Sends one request to the gateway, and finds out whether a failed one can have reached it. */

import { createParser } from 'eventsource-parser';
import { encode, type Failure, HEARTBEAT, SESSION_PATH } from '../contract.ts';
import { GatewayError } from './gateway-error.ts';
import { type ClientOptions, optionInvalid } from './options.ts';

export interface RequestFailure extends Failure {
  readonly cause?: unknown;
  /** The `Retry-After` header, in milliseconds. */
  readonly retryAfter?: number;
}

export const UNAUTHENTICATED = 'TROUPE_WEB_UNAUTHENTICATED';
const FORBIDDEN = 'TROUPE_WEB_FORBIDDEN';
export const NOT_FOUND = 'TROUPE_WEB_NOT_FOUND';

/** A connection that delivers nothing for this many milliseconds is dead, even if the socket does not notice. */
export const IDLE_MAX: number = 2.5 * HEARTBEAT;

/** Only Node.js reports that a connection was never made. */
const NOT_CONNECTED = ['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'UND_ERR_CONNECT_TIMEOUT'];

export class Transport {
  readonly #url: URL;
  readonly #options: ClientOptions;

  constructor(options: ClientOptions) {
    this.#url = gatewayUrl(options.url);
    this.#options = options;
  }

  urlOf(group: string): URL {
    const url = new URL(this.#url);
    url.pathname = `${url.pathname.replace(/\/$/, '')}/${encodeURIComponent(group)}${SESSION_PATH}`;
    return url;
  }

  /** @throws (rejects) a `RequestFailure` */
  async headers(isRejected: boolean): Promise<Headers> {
    const { headers } = this.#options;
    let given: Record<string, string> | undefined;
    try {
      given = typeof headers === 'function' ? await headers({ isRejected }) : headers;
    } catch (cause) {
      throw noCredentials(cause);
    }
    try {
      return new Headers(Object.entries(given ?? {}).filter(([, value]) => value !== undefined));
    } catch (cause) {
      throw unsendable('request', cause);
    }
  }

  /** Resolves with the data of the response's events. @throws (rejects) a `RequestFailure` */
  async post(group: string, body: string, given: Headers, signal: AbortSignal): Promise<AsyncIterable<string>> {
    const { fetch: send = fetch } = this.#options;
    const headers = new Headers(given);
    headers.set('content-type', 'application/json');
    let failure: RequestFailure;
    try {
      const request = new Request(this.urlOf(group), { method: 'POST', headers, body, signal });
      // In Node.js, the request's own signal stops working when the request is garbage collected.
      const response = await send(request, { redirect: 'manual', signal });
      if (response.ok && response.body && response.headers.get('content-type')?.startsWith('text/event-stream'))
        return eventsOf(response.body);
      failure = failureOf(response, await response.text());
    } catch (error) {
      const isUnsent = NOT_CONNECTED.includes((error as { cause?: { code: string } })?.cause?.code as string);
      failure = isUnsent ? unreachable(error) : unanswered(error);
    }
    throw failure;
  }
}

async function* eventsOf(body: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  const [reader, decoder] = [body.getReader(), new TextDecoder()];
  const events: string[] = [];
  const parser = createParser({ onEvent: ({ data }) => void events.push(data) });
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    parser.feed(decoder.decode(read.value, { stream: true }));
    yield* events.splice(0);
  }
}

/** Returns the JSON of an `Encoded`, so that every attempt sends the same input, whatever the caller then does with it. */
export function encodeInput(input: unknown): string {
  try {
    return encode([input]);
  } catch (cause) {
    throw new GatewayError(unsendable('input', cause));
  }
}

export const unsendable = (what: string, cause: unknown): RequestFailure => ({
  code: 'TROUPE_WEB_REQUEST_INVALID',
  kind: 'invalid',
  message: `The ${what} cannot be sent: ${cause}`,
  cause,
});

function gatewayUrl(url: string | URL): URL {
  try {
    const parsed = new URL(url.toString(), (globalThis as { location?: { href: string } }).location?.href);
    if (/^https?:$/.test(parsed.protocol)) return parsed;
  } catch {}
  throw optionInvalid(`Expected url to be the HTTP URL of a gateway, got ${url}.`);
}

const unavailable = (message: string, cause?: unknown): RequestFailure => ({
  code: 'TROUPE_WEB_UNAVAILABLE',
  kind: 'unavailable',
  message,
  isRetryable: true,
  cause,
});

export const noCredentials = (cause?: unknown): RequestFailure =>
  unavailable('The headers function returned no credentials.', cause);

export const unreachable = (cause?: unknown): RequestFailure =>
  unavailable('The gateway could not be reached. Try again later.', cause);

export const lost = (cause?: unknown): RequestFailure =>
  unavailable('The stream lost its connection. Open it again.', cause);

export const unanswered = (cause?: unknown): RequestFailure => ({
  ...unavailable('The call got no response from the gateway, and may have taken effect.', cause),
  code: 'TROUPE_WEB_OUTCOME_UNKNOWN',
  kind: 'outcome-unknown',
});

const FOREIGN: Readonly<Record<number, Pick<Failure, 'code' | 'kind'>>> = {
  200: { code: NOT_FOUND, kind: 'failed' },
  401: { code: UNAUTHENTICATED, kind: 'failed' },
  403: { code: FORBIDDEN, kind: 'failed' },
  404: { code: NOT_FOUND, kind: 'failed' },
  413: { code: 'TROUPE_WEB_TOO_LARGE', kind: 'invalid' },
};

function failureOf({ status, headers }: Response, text: string): RequestFailure {
  const header = headers.get('retry-after') ?? '';
  const retryAfter = Number(header) * 1_000 || Date.parse(header) - Date.now() || 0;
  try {
    const failure: Failure = JSON.parse(text);
    if (failure.code.startsWith('TROUPE_')) return { ...failure, retryAfter };
  } catch {
    // The response is from a proxy or from middleware.
  }
  if (status === 408 || status === 429) return { ...unreachable(), retryAfter };
  if (status >= 500) return { ...unanswered(), retryAfter };
  return {
    ...(FOREIGN[status] ?? { code: 'TROUPE_WEB_REQUEST_INVALID', kind: 'invalid' }),
    message: `The response, with status ${status}, is not from a gateway. Check the URL, and any proxy or middleware.`,
  };
}

/** A longer `Retry-After` is cut to this many milliseconds. */
const RETRY_AFTER_MAX = 3_600_000;

/** Returns the delay after this many consecutive failures, in milliseconds. The jitter spreads clients after a restart. */
export const backoff = (failures: number, { retryAfter = 0 }: Partial<RequestFailure> = {}): number =>
  Math.min(Math.max(retryAfter, 0), RETRY_AFTER_MAX) + Math.min(100 * 2 ** failures, 3_000) * (0.5 + Math.random() / 2);

/** Pages without HTTPS have no `crypto.randomUUID`. */
export const randomId = (): string =>
  Array.from(crypto.getRandomValues(new Uint32Array(4)), (part) => part.toString(36)).join('-');
