/** Repeats a call under one request id until it has an answer. The gateway rejects the repeat of a call to a plain actor. */

import type { CallRequest, Failure } from '../contract.ts';
import { GatewayError } from './gateway-error.ts';
import { type CallOptions, checkedTimeout } from './options.ts';
import { backoff, type Transport, UNAUTHENTICATED } from './transport.ts';

const CANCELLED: Failure = { code: 'TROUPE_WEB_CANCELLED', kind: 'cancelled', message: 'The call was cancelled.' };

export async function call(
  transport: Transport,
  path: string[],
  target: Pick<CallRequest, 'key' | 'input'>,
  { signal, requestId = randomId(), timeout }: CallOptions,
): Promise<unknown> {
  if (signal?.aborted) throw new GatewayError({ ...CANCELLED, cause: signal.reason });
  // Timers stop while a laptop sleeps, and the request id may expire meanwhile.
  const deadline = Date.now() + checkedTimeout(timeout);
  const stop = new AbortController();
  const abort = (): void => stop.abort();
  const timer = setTimeout(abort, timeout);
  signal?.addEventListener('abort', abort);
  let isRepeat = false;
  let last: Failure | undefined;
  try {
    for (let failures = 0; failures === 0 || (!stop.signal.aborted && Date.now() < deadline); failures++) {
      const isRejected: boolean = last?.code === UNAUTHENTICATED;
      const attempt = await transport(path, { ...target, requestId, isRepeat }, stop.signal, isRejected);
      if (attempt.failure === undefined) return (attempt.output as [unknown])[0];
      last = attempt.failure;
      isRepeat ||= last.kind === 'outcome-unknown';
      if (last.code === UNAUTHENTICATED && !isRejected) continue;
      if (!last.isRetryable) break;
      await sleep(backoff(failures), stop.signal);
    }
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);
  }
  const failure = signal?.aborted ? { ...CANCELLED, cause: signal.reason } : (last as Failure);
  throw new GatewayError(
    isRepeat ? { ...failure, kind: 'outcome-unknown', data: { ...failure.data, requestId } } : failure,
  );
}

/** Pages without HTTPS have no `crypto.randomUUID`. */
const randomId = (): string =>
  Array.from(crypto.getRandomValues(new Uint32Array(4)), (part) => part.toString(36)).join('-');

function sleep(delay: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', wake);
      resolve();
    };
    const timer = setTimeout(wake, signal.aborted ? 0 : delay);
    signal.addEventListener('abort', wake);
  });
}
