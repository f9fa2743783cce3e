/** The queue of events that wait for delivery, and the HTTP call that delivers one. */
import { createHmac } from 'node:crypto';
import pRetry from 'p-retry';
import type { Logger } from 'pino';
import { defineQueue } from 'troupe/queue';

export interface Delivery {
  readonly subscription: string;
  readonly url: string;
  readonly secret: string;
  readonly event: { readonly id: string; readonly type: string };
}

export const Deliveries = defineQueue<Delivery>(import.meta, 'Deliveries', {
  retry: { attempts: 20, backoff: { min: 500, max: 5_000 } },
  lease: 5_000,
});

/** The receiver drops a request whose key it has seen, so every attempt must have the same key. */
export function idempotencyKey({ subscription, event }: Delivery): string {
  return `${subscription}/${event.id}`;
}

export function signature(secret: string, body: string): string {
  return createHmac('sha256', secret).update(body).digest('hex');
}

interface DeliverOptions {
  readonly keyOf: typeof idempotencyKey;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

export async function post({ url, secret, event }: Delivery, key: string, signal: AbortSignal): Promise<void> {
  const body = JSON.stringify(event);
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'idempotency-key': key, signature: signature(secret, body) },
    body,
    signal: AbortSignal.any([signal, AbortSignal.timeout(2_000)]),
  });
  await response.body?.cancel();
  if (!response.ok) throw new Error(`The receiver answered ${response.status}.`);
}

/** Retries brief failures. After a longer outage it rejects, and the queue tries again later. */
export async function deliver(delivery: Delivery, { keyOf, log, signal }: DeliverOptions): Promise<void> {
  await pRetry(() => post(delivery, keyOf(delivery), signal), {
    retries: 2,
    minTimeout: 100,
    randomize: true,
    signal,
    onFailedAttempt: ({ error }) => log.warn(`delivery of ${delivery.event.id} failed: ${error.message}`),
  });
}
