/** Sends one request to the gateway, and finds out whether a failed one can have reached it. */

import { createParser } from 'eventsource-parser';
import { type Failure, HEARTBEAT, RPC_PATH, serializer } from '../contract.ts';
import { GatewayError } from './gateway-error.ts';
import { type ClientOptions, optionInvalid } from './options.ts';

export interface RequestFailure extends Failure {
  readonly cause?: unknown;
  /** The `Retry-After` header, in milliseconds. */
  readonly retryAfter?: number;
}

/** A JSON body, or the data of server-sent events. */
export type Result =
  | { readonly body?: unknown; readonly events?: AsyncIterable<string>; readonly failure?: undefined }
  | { readonly failure: RequestFailure };

export const UNAUTHENTICATED = 'TROUPE_WEB_UNAUTHENTICATED';
export const FORBIDDEN = 'TROUPE_WEB_FORBIDDEN';
export const NOT_FOUND = 'TROUPE_WEB_NOT_FOUND';

/** A connection that delivers nothing for this many milliseconds is dead, even if the socket does not notice. */
export const IDLE_MAX: number = 2.5 * HEARTBEAT;

/** Only Node.js reports that a connection was never made. */
const NOT_CONNECTED = ['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'UND_ERR_CONNECT_TIMEOUT'];

export class Transport {
  readonly #url: URL;
  readonly #options: ClientOptions;

  constructor(options: ClientOptions) {
    this.#url = procedureUrl(options.url);
    this.#options = options;
  }

  urlOf(path: string): URL {
    const url = new URL(this.#url);
    url.pathname += `/${path}`;
    return url;
  }

  /** @throws (rejects) a `RequestFailure` */
  async headers(isRejected: boolean): Promise<Headers> {
    const { headers } = this.#options;
    let given: Record<string, string> | undefined;
    try {
      const result = typeof headers === 'function' ? headers({ isRejected }) : headers;
      // An object is copied before the caller can change it.
      given = typeof result?.then === 'function' ? await result : (result as typeof given);
    } catch (cause) {
      throw noCredentials(cause);
    }
    try {
      return new Headers(Object.entries(given ?? {}).filter(([, value]) => value !== undefined));
    } catch (cause) {
      throw unsendable('request', cause);
    }
  }

  /** Never rejects. */
  async post(path: string, body: string, given: Headers, signal: AbortSignal): Promise<Result> {
    const { fetch: send = fetch } = this.#options;
    const headers = new Headers(given);
    headers.set('content-type', 'application/json');
    try {
      const request = new Request(this.urlOf(path), { method: 'POST', headers, body, signal });
      // In Node.js, the request's own signal stops working when the request is garbage collected.
      const response = await send(request, { redirect: 'manual', signal });
      if (response.ok && response.body && response.headers.get('content-type')?.startsWith('text/event-stream'))
        return { events: eventsOf(response.body) };
      const parsed = bodyOf(await response.text());
      return response.ok && Array.isArray(parsed) ? { body: parsed } : { failure: failureOf(response, parsed) };
    } catch (error) {
      const isUnsent = NOT_CONNECTED.includes((error as { cause?: { code: string } })?.cause?.code as string);
      return { failure: isUnsent ? unreachable(error) : unanswered(error) };
    }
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

/** Decodes the `{ json, meta }` of oRPC. Returns undefined for any other text. */
function bodyOf(text: string): unknown {
  try {
    const { json, meta = [] } = JSON.parse(text);
    return serializer.deserialize(json, meta);
  } catch {
    return undefined;
  }
}

/** Returns the JSON of an `Encoded`, so that every attempt sends the same input, whatever the caller then does with it. */
export function encode(input: unknown): string {
  try {
    const [json, meta, , blobs] = serializer.serialize([input]);
    if (blobs.length > 0) throw new TypeError('A Blob is not supported. Send a Uint8Array.');
    return JSON.stringify([json, meta]);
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

function procedureUrl(url: string | URL): URL {
  try {
    const parsed = new URL(url.toString(), (globalThis as { location?: { href: string } }).location?.href);
    parsed.pathname = parsed.pathname.replace(/\/$/, '') + RPC_PATH;
    if (/^https?:$/.test(parsed.protocol)) return parsed;
  } catch {}
  throw optionInvalid(`Expected url to be the HTTP URL of a gateway, got ${url}.`);
}

export const unavailable = (message: string, cause?: unknown): RequestFailure => ({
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

function failureOf({ status, headers }: Response, body: unknown): RequestFailure {
  const header = headers.get('retry-after') ?? '';
  const retryAfter = Number(header) * 1_000 || Date.parse(header) - Date.now() || 0;
  const data = (body as { data?: Failure } | undefined)?.data;
  if (data?.kind !== undefined) return { ...data, retryAfter };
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
