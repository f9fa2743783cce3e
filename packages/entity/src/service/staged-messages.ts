/**
 * Messages that take effect when the application's own SQL transaction commits. The transaction inserts a row, and the
 * process that owns the relay entity of the receiving type polls for rows.
 *
 * NOTIFY would avoid the polling, but it serializes the commits of the application, and rules out PREPARE TRANSACTION.
 */

import { optionInvalid, plainError } from '@troupe/actors';
import type { BareKernel, Timer } from '@troupe/actors/host';
import { Defaults } from '@troupe/actors/internal';
import { isPool } from '@troupe/postgres/internal';
import { nextPause } from '@troupe/protocol/internal';
import {
  addCheck,
  type ClientOwner,
  clientHost,
  type Lifetime,
  limitedCall,
  type RequestOptions,
} from '@troupe/service-kit';
import { encodeValue, tooLarge } from '../data/values.ts';
import { mustBeKey } from '../definition/ref.ts';
import { MESSAGE_BYTES_MAX } from '../delivery/outgoing.ts';
import { namespaceOf, namespacesOf, partOf, type ServiceKind } from '../namespaces.ts';
import { shardOf } from '../routing/placement.ts';
import { routerFor } from '../routing/router.ts';
import { type Batch, type Progress, relayOf, STAGED_FORMAT, type StagedMessage } from '../sharding/relay-entity.ts';
import type { EntityId } from '../store/entity-store.ts';
import { type SqlTransaction, type Staging, StagingLink, stage } from '../store/postgres-staging.ts';
import { kernelOf } from './service-handle.ts';

/**
 * The delay between polls, in milliseconds. It doubles from `min` to `max` while nothing is relayed. A process that owns
 * no relay polls only to notice a restart of the server before a call does.
 */
const POLL = { min: 8, max: 500, withoutRelay: 2_000 } as const;
const CALL_TIMEOUT = 30_000;
const BACKLOG_POLL = 100;

/**
 * Sends a reliable tell to an entity of a queue or workflow if, and only if, the client's transaction commits. It
 * stores nothing after a ROLLBACK that follows this call, even if the call is not awaited.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_ENTITY_TOO_LARGE, TROUPE_VALUE_REFUSED, and the errors of `pg`
 */
export async function tellInTransaction(
  owner: ClientOwner,
  client: SqlTransaction,
  { type, key, kind, payload }: EntityId & { readonly kind: string; readonly payload: unknown },
): Promise<void> {
  if (typeof client?.query !== 'function' || isPool(client))
    throw optionInvalid(
      'transaction',
      "the pg client that has run BEGIN, or { query(text, values) } for an ORM's transaction",
      isPool(client) ? 'a pool' : typeof client,
    );
  const kernel = kernelOf(owner);
  const link = partOf(kernel, StagingLink, namespaceOf(type));
  if (link.target === undefined)
    throw optionInvalid(
      "the storage of a service that is given a 'transaction'",
      'PostgreSQL, with a role that may create or use the tables *_staged and *_staged_format',
      'other storage, or a role without these privileges',
    );
  mustBeKey(key);
  const context = kernel.current.interceptor?.capture();
  const message = encodeValue('payload', [STAGED_FORMAT, key, kind, payload, context] satisfies StagedMessage);
  if (message.length > MESSAGE_BYTES_MAX) throw tooLarge('a message', MESSAGE_BYTES_MAX);
  const defaults = kernel.use(Defaults);
  await stage(
    client,
    link.target,
    [type, clientHost(owner).randomId(), message],
    defaults.get('requiresOpenTransaction'),
  );
  if ((client as { getTransactionStatus?(): unknown }).getTransactionStatus?.() === 'I')
    defaults.warn('requiresOpenTransaction');
  link.onStaged?.();
}

/**
 * Waits until an entity has received the messages of the transactions that have committed so far.
 *
 * @returns false if this node has no access to staged messages
 * @throws (rejects) TROUPE_SERVICE_TIMEOUT, TROUPE_SERVICE_CANCELLED, and the errors of the store
 */
export async function untilRelayed(
  { host }: Lifetime,
  { type, key }: EntityId,
  limits: RequestOptions,
): Promise<boolean> {
  const kernel = kernelOf(host.owner);
  const { staging } = partOf(kernel, StagingLink, namespaceOf(type));
  if (staging === undefined) return false;
  let isWaiting = true;
  await limitedCall(host, 'the wait for messages from SQL transactions', limits, async () => {
    let backlog = await staging.backlog(type, relayOf(type), null);
    while (isWaiting && backlog.last !== null) {
      await host.sleep(BACKLOG_POLL);
      backlog = await staging.backlog(type, relayOf(type), backlog.last);
    }
    while (isWaiting && backlog.isSending && (await askRelay<boolean>(kernel, type, 'isSendingTo', key)))
      await host.sleep(BACKLOG_POLL);
  }).finally(() => (isWaiting = false));
  return true;
}

/** Relays the staged messages of a service's types until it closes, while this process owns the shards of their relays. */
export function relayStaged(
  lifetime: Lifetime,
  kind: ServiceKind,
  staging: Staging,
  types: readonly string[],
  owns: (shard: number) => boolean,
): void {
  const kernel = kernelOf(lifetime.host.owner);
  const receivers = types.filter((type) => namespaceOf(type) !== 'entity');
  const poller = new Poller(kernel, staging, () => receivers.filter((type) => owns(shardOf(relayOf(type), type))));
  for (const namespace of namespacesOf(kind)) {
    const link = partOf(kernel, StagingLink, namespace);
    link.target = staging.target;
    link.staging = staging;
    link.onStaged = () => poller.pollSoon();
    lifetime.defer(() => void (link.target = link.staging = link.onStaged = undefined));
  }
  lifetime.onClose(() => poller.stop());
  addCheck(lifetime, kind, () => ({
    parts: Array.from(poller.failures, ([type, error]) => ({
      type: 'store' as const,
      kind,
      name: `${lifetime.name}/${type}`,
      state: 'degraded' as const,
      reason: `Messages from SQL transactions are not being delivered. ${plainError(error).message}`,
    })),
  }));
  poller.pollSoon();
}

class Poller {
  /** The error of each type whose latest attempt has failed. */
  readonly failures = new Map<string, unknown>();
  private readonly kernel: BareKernel;
  private readonly staging: Staging;
  private readonly types: () => readonly string[];
  private readonly relaying = new Set<string>();
  private timer: Timer | undefined = undefined;
  private delay: number = POLL.max;
  private isPolling = false;
  private isStopped = false;

  constructor(kernel: BareKernel, staging: Staging, types: () => readonly string[]) {
    this.kernel = kernel;
    this.staging = staging;
    this.types = types;
  }

  pollSoon(): void {
    if (this.delay === POLL.min || (this.timer !== undefined && this.types().length === 0)) return;
    this.delay = POLL.min;
    if (!this.isPolling) this.arm();
  }

  stop(): void {
    this.isStopped = true;
    this.kernel.timers.cancel(this.timer);
  }

  private arm(): void {
    this.kernel.timers.cancel(this.timer);
    if (!this.isStopped) this.timer = this.kernel.timers.after(this.delay, () => void this.poll());
  }

  private async poll(): Promise<void> {
    const types = this.types();
    this.isPolling = true;
    this.delay = types.length === 0 ? POLL.withoutRelay : nextPause(POLL, this.delay);
    // The store's own health check reports a server that is down.
    const pending = await this.staging.pending(types).catch((): string[] => []);
    for (const type of this.failures.keys()) if (!pending.includes(type)) this.failures.delete(type);
    for (const type of pending) if (!this.relaying.has(type) && !this.isStopped) void this.relay(type);
    this.isPolling = false;
    this.arm();
  }

  /** Forwards batches until none is left, or the relay's outbox is full. */
  private async relay(type: string): Promise<void> {
    this.relaying.add(type);
    try {
      let progress = await askRelay<Progress>(this.kernel, type, 'progress');
      for (;;) {
        const { epoch, batches } = progress;
        const rows = await this.staging.advance(type, progress);
        if (rows.length === 0 || this.isStopped) break;
        progress = await askRelay<Progress>(this.kernel, type, 'forward', { epoch, batches, rows });
        if (progress.batches === batches) break;
        this.pollSoon();
      }
      this.failures.delete(type);
    } catch (err) {
      if (!this.failures.has(type) && !this.isStopped)
        this.kernel.host.log.warn(
          { type, err },
          'messages from SQL transactions were not delivered, and will be retried',
        );
      this.failures.set(type, err);
    }
    this.relaying.delete(type);
  }
}

async function askRelay<T>(kernel: BareKernel, key: string, kind: string, payload?: Batch | string): Promise<T> {
  const request = { type: relayOf(key), key, kind, payload, requestId: undefined, timeout: CALL_TIMEOUT };
  return (await routerFor(kernel, key).call(request)).value as T;
}
