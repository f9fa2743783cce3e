/** Makes one attempt at a procedure, and finds out whether a failed attempt can have reached the server. */

import { RPCLink } from '@orpc/client/fetch';
import { StandardRPCJsonSerializer } from '@orpc/client/standard';
import { type Failure, RPC_PATH, SERIALIZERS } from '../contract.ts';
import { GatewayError } from './gateway-error.ts';
import { type ClientOptions, optionInvalid } from './options.ts';

export type Attempt = { readonly output: object; readonly failure?: undefined } | { readonly failure: Failure };

export type Transport = (path: string[], input: unknown, signal: AbortSignal, isRejected: boolean) => Promise<Attempt>;

interface Exchange {
  headers?: Record<string, string>;
  isSent?: true;
  status?: number;
}

export const UNAUTHENTICATED = 'TROUPE_WEB_UNAUTHENTICATED';

/** Only Node.js reports that a connection was never made. */
const NOT_CONNECTED = ['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'UND_ERR_CONNECT_TIMEOUT'];

export function createTransport({ url, headers = {}, fetch: send }: ClientOptions): Transport {
  const link = new RPCLink<Exchange>({
    url: procedureUrl(url),
    customJsonSerializers: SERIALIZERS,
    headers: ({ context }) => context.headers ?? {},
    async fetch(request, init, { context, signal = null }) {
      context.isSent = true;
      // In Node.js, the request's own signal stops working when the request is garbage collected.
      const response = await (send ?? fetch)(request, { ...init, signal });
      context.status = response.status;
      return response;
    },
  });
  return (path, input, signal, isRejected) =>
    new Promise((resolve) => {
      const context: Exchange = {};
      const fail = (error: unknown): void => resolve({ failure: failureOf(error, context) });
      const abort = (): void => fail(signal.reason);
      async function attempt(): Promise<void> {
        const current = typeof headers === 'function' ? await headers({ isRejected }) : headers;
        signal.throwIfAborted();
        context.headers = { ...current };
        const output = await link.call(path, input, { context, signal });
        resolve(typeof output === 'object' && output !== null ? { output } : { failure: foreign(404, context) });
      }
      signal.addEventListener('abort', abort);
      void attempt()
        .catch(fail)
        .finally(() => signal.removeEventListener('abort', abort));
    });
}

/** Copies an input, so that every attempt sends the same one, whatever the caller then does with its object. */
export function copyOf(input: unknown): unknown {
  const serializer = new StandardRPCJsonSerializer({ customJsonSerializers: SERIALIZERS });
  try {
    const [json, meta, , blobs] = serializer.serialize([input]);
    if (blobs.length > 0) throw new TypeError('A Blob is not supported. Send a Uint8Array.');
    return (serializer.deserialize(JSON.parse(JSON.stringify(json)), meta) as [unknown])[0];
  } catch (cause) {
    throw new GatewayError(unsendable('input', cause));
  }
}

const unsendable = (what: string, cause: unknown): Failure & { readonly cause: unknown } => ({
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

export const unavailable = (message: string, cause?: unknown): Failure & { readonly cause: unknown } => ({
  code: 'TROUPE_WEB_UNAVAILABLE',
  kind: 'unavailable',
  message,
  isRetryable: true,
  cause,
});

function failureOf(error: unknown, exchange: Exchange): Failure & { readonly cause?: unknown } {
  const { headers, isSent, status = 200 } = exchange;
  const { data, cause } = (error ?? {}) as { data?: Failure; cause?: { code?: string } };
  if (headers === undefined) return unavailable('The headers function returned no credentials.', error);
  if (!isSent) return unsendable('request', error);
  if (data?.kind !== undefined) return data;
  if (status === 408 || status === 429 || NOT_CONNECTED.includes(cause?.code as string))
    return unavailable('The gateway could not be reached. Try again later.', error);
  if (status !== 200 && status < 500) return foreign(status, exchange);
  const message = 'The call got no response from the gateway, and may have taken effect.';
  return { ...unavailable(message, error), code: 'TROUPE_WEB_OUTCOME_UNKNOWN', kind: 'outcome-unknown' };
}

const FOREIGN: Readonly<Record<number, Pick<Failure, 'code' | 'kind'>>> = {
  401: { code: UNAUTHENTICATED, kind: 'failed' },
  403: { code: 'TROUPE_WEB_FORBIDDEN', kind: 'failed' },
  404: { code: 'TROUPE_WEB_NOT_FOUND', kind: 'failed' },
  413: { code: 'TROUPE_WEB_TOO_LARGE', kind: 'invalid' },
};

/** Describes a response from a proxy, a middleware or another application. */
const foreign = (meaning: number, { status }: Exchange): Failure => ({
  ...(FOREIGN[meaning] ?? { code: 'TROUPE_WEB_REQUEST_INVALID', kind: 'invalid' }),
  message: `The response, with status ${status}, is not from a gateway. Check the URL, and any proxy or middleware.`,
});

/** Returns the delay after this many consecutive failures, in milliseconds. The jitter spreads clients after a restart. */
export const backoff = (failures: number): number => Math.min(100 * 2 ** failures, 3_000) * (0.5 + Math.random() / 2);
