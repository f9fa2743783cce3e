/**
 * Messages that take effect when the application's own SQL transaction commits. The transaction inserts a row, and the
 * process that owns the relay entity of the receiving type polls for rows. The rows of a queue are moved to its intake
 * instead, once every process has release 0.4.
 *
 * NOTIFY would avoid the polling, but it serializes the commits of the application, and rules out PREPARE TRANSACTION.
 */

import { optionInvalid, plainError } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import { clusterSupports, Defaults } from '@troupe/actors/internal';
import { isPool } from '@troupe/postgres/internal';
import { isTroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import {
  addCheck,
  type ClientOwner,
  clientHost,
  createError,
  type Lifetime,
  limitedCall,
  type RequestOptions,
} from '@troupe/service-kit';
import { RANGE_BYTES } from '../data/collection.ts';
import { decodeRecord } from '../data/record.ts';
import { encodeValue, tooLarge } from '../data/values.ts';
import { mustBeKey } from '../definition/ref.ts';
import { MESSAGE_BYTES_MAX } from '../delivery/outgoing.ts';
import { namespaceOf, namespacesOf, partOf, type ServiceKind } from '../namespaces.ts';
import { shardOf } from '../routing/placement.ts';
import { routerFor } from '../routing/router.ts';
import { messageOfStaged, relayOf, STAGED_FORMAT, type StagedMessage } from '../sharding/relay-entity.ts';
import type { EntityId, Item } from '../store/entity-store.ts';
import { DIRECT, type IntakeNote } from '../store/postgres-intake.ts';
import { type Backlog, type SqlTransaction, type Staging, StagingLink, stage } from '../store/postgres-staging.ts';
import { textBytes } from '../store/text-bytes.ts';
import { callStaging, hasIntake, waitsForHost, whileHosted } from './intake.ts';
import { decodeOn, kernelOf } from './service-handle.ts';
import { askRelay, StagingPoller } from './staging-poller.ts';

const BACKLOG_POLL = 100;
/** The items in one page of a saved entity. */
const SAVED_PAGE = threshold('entity.staged-messages.savedPage', 16, [1, 2, 5]);
const OLD_OWNER =
  'They were enqueued while no process ran Troupe 0.3, and wait for a host with 0.4. Finish the upgrade.';

/** An entity as it is in the store. */
interface SavedEntity {
  readonly state: unknown;
  /** Returns the next page of the items with a prefix. */
  range(prefix: string, after?: string): Promise<[key: string, value: unknown][]>;
}

/** Checks that can reject a message because of an earlier one for its entity. */
interface RepeatChecks {
  saved(entity: SavedEntity): Promise<void>;
  /** @param payload That of a message which is still waiting for a host. */
  staged(payload: unknown): void;
}

type Tell = EntityId & { readonly kind: string; readonly payload: unknown };

/**
 * Sends a reliable tell to an entity of a queue or workflow if, and only if, the client's transaction commits. It
 * stores nothing after a ROLLBACK that follows this call, even if the call is not awaited.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_ENTITY_TOO_LARGE, TROUPE_VALUE_REFUSED, and the errors of `pg`
 */
export async function tellInTransaction(
  owner: ClientOwner,
  client: SqlTransaction,
  tell: Tell,
  note?: IntakeNote,
): Promise<void> {
  const { type } = tell;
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
  const message = encodeTell(kernel, tell);
  const isDirect = namespaceOf(type) === 'queue' && hasIntake(kernel) && clusterSupports(kernel, '0.4');
  const noted = isDirect && note !== undefined ? [textBytes(note.key), Buffer.from(note.head)] : [];
  const random = [clientHost(owner).randomId(), ...noted.map((part) => part.toString('hex'))].join(' ');
  const defaults = kernel.use(Defaults);
  await stage(
    client,
    link.target,
    [isDirect ? type + DIRECT : type, random, message],
    defaults.get('requiresOpenTransaction'),
  );
  if ((client as { getTransactionStatus?(): unknown }).getTransactionStatus?.() === 'I')
    defaults.warn('requiresOpenTransaction');
  link.onStaged?.();
}

/**
 * Sends an idempotent message with `ask`. On PostgreSQL, it stages the message instead while no host is running.
 *
 * @param checks Undefined if the entity's key is new.
 * @throws (rejects) the errors of `ask`, and TROUPE_ENTITY_STORE_UNAVAILABLE
 */
export async function askOrStage(
  owner: ClientOwner,
  tell: Tell,
  limits: RequestOptions,
  ask: (limits: RequestOptions) => Promise<unknown>,
  checks: RepeatChecks | undefined,
): Promise<void> {
  const [host, kernel, namespace] = [clientHost(owner), kernelOf(owner), namespaceOf(tell.type)];
  const canStage = partOf(kernel, StagingLink, namespace).target !== undefined && kernel.nodes.remote !== undefined;
  if (!canStage || waitsForHost(kernel, namespace, tell.type)) return void (await ask(limits));
  const message = encodeTell(kernel, tell);
  const asked = await whileHosted(owner, namespace, tell.type, async (noHost) => {
    const own = { ...limits, signal: limits.signal ? AbortSignal.any([limits.signal, noHost]) : noHost };
    if (checks !== undefined) await mustFollowStaged(owner, tell, own, checks);
    return await ask(own);
  }).catch(async (error: unknown) => {
    const isUnknown = isTroupeError(error) && error.kind === 'outcome-unknown' && !limits.signal?.aborted;
    if (!isUnknown || (await callStaging(kernel, namespace, 'hasHost', tell.type))) throw error;
  });
  if (asked !== undefined) return;
  await limitedCall(host, `'${tell.kind}'`, limits, async () => {
    const saved = checks && (await readSaved(kernel, tell));
    if (saved !== undefined) await checks?.saved(saved);
  });
  const inserting =
    checks === undefined
      ? callStaging(kernel, namespace, 'insert', [tell.type, host.randomId(), message])
      : callStaging(kernel, namespace, 'insertFirst', tell.type, tell.key, message);
  const earlier = await inserting.catch((cause: unknown) => {
    const text = `'${tell.kind}' was sent to PostgreSQL, but not confirmed. Repeat the call with the same id.`;
    throw createError('TROUPE_ENTITY_OUTCOME_UNKNOWN', text, { type: tell.type, key: tell.key }, cause);
  });
  if (earlier) checks?.staged(messageOfStaged(decodeOn(kernel, namespace, earlier) as StagedMessage));
}

/** Keeps an ask from overtaking a conflicting message that was staged, and acknowledged, before a host arrived. */
async function mustFollowStaged(
  owner: ClientOwner,
  { type, key, kind }: Tell,
  limits: RequestOptions,
  checks: RepeatChecks,
): Promise<void> {
  const [host, kernel, namespace] = [clientHost(owner), kernelOf(owner), namespaceOf(type)];
  let isWaiting = true;
  await limitedCall(host, `'${kind}'`, limits, async () => {
    const { message, isSending } = await callStaging(kernel, namespace, 'findFirst', type, relayOf(type), key);
    if (message) return checks.staged(messageOfStaged(decodeOn(kernel, namespace, message) as StagedMessage));
    while (isWaiting && isSending && (await askRelay<boolean>(kernel, type, 'isSendingTo', key)))
      await host.sleep(BACKLOG_POLL);
  }).finally(() => (isWaiting = false));
}

async function readSaved(kernel: BareKernel, { type, key }: EntityId): Promise<SavedEntity | undefined> {
  const { coordinator } = routerFor(kernel, type);
  const decode = (bytes: Uint8Array): unknown => decodeOn(kernel, namespaceOf(type), bytes);
  const [record] = (await coordinator.call(0, { op: 'entity-load', ids: [{ type, key }] })) as [Uint8Array | undefined];
  const state = record && decodeRecord(type, record).state;
  if (!state?.length) return undefined;
  return {
    state: decode(state),
    async range(prefix, after) {
      const start = after === undefined ? prefix : `${after}\0`;
      const range = { type, key, start, end: `${prefix}\uffff`, limit: SAVED_PAGE.value, bytes: RANGE_BYTES };
      const items = (await coordinator.call(0, { op: 'entity-items', range })) as Item[];
      return items.map(([item, value]) => [item, decode(value)]);
    },
  };
}

function encodeTell(kernel: BareKernel, { key, kind, payload }: Tell): Uint8Array {
  mustBeKey(key);
  const context = kernel.current.interceptor?.capture();
  const message = encodeValue('payload', [STAGED_FORMAT, key, kind, payload, context] satisfies StagedMessage);
  if (message.length > MESSAGE_BYTES_MAX) throw tooLarge('a message', MESSAGE_BYTES_MAX);
  return message;
}

/**
 * Waits until an entity has received the messages of the transactions that have committed so far.
 *
 * @returns false if the store has no staged messages
 * @throws (rejects) TROUPE_SERVICE_TIMEOUT, TROUPE_SERVICE_CANCELLED, and the errors of the store
 */
export async function untilRelayed(
  { host }: Lifetime,
  { type, key }: EntityId,
  limits: RequestOptions,
): Promise<boolean> {
  const kernel = kernelOf(host.owner);
  if (partOf(kernel, StagingLink, namespaceOf(type)).target === undefined) return false;
  const backlogUpTo = (position: string | null): Promise<Backlog> =>
    callStaging(kernel, namespaceOf(type), 'backlog', type, relayOf(type), position);
  let isWaiting = true;
  await limitedCall(host, 'the wait for messages from SQL transactions', limits, async () => {
    let backlog = await backlogUpTo(null);
    while (isWaiting && backlog.last !== null) {
      await host.sleep(BACKLOG_POLL);
      backlog = await backlogUpTo(backlog.last);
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
  owns: (shard: number, type: string) => boolean,
): void {
  const kernel = kernelOf(lifetime.host.owner);
  const receivers = types.filter((type) => namespaceOf(type) !== 'entity');
  const queues = staging.intake === undefined ? [] : types.filter((type) => namespaceOf(type) === 'queue');
  const poller = new StagingPoller(kernel, staging, queues, () => ({
    relayed: receivers.filter((type) => owns(shardOf(relayOf(type), type), type)),
    queues: queues.filter((type) => owns(shardOf(type, ''), type)),
  }));
  for (const namespace of namespacesOf(kind)) {
    const link = partOf(kernel, StagingLink, namespace);
    link.target = staging.target;
    link.onStaged = () => poller.pollSoon();
    lifetime.defer(() => void (link.target = link.onStaged = undefined));
  }
  lifetime.onClose(() => poller.stop());
  addCheck(lifetime, kind, () => ({
    parts: [...poller.failures, ...poller.unread.map((type) => [type, new Error(OLD_OWNER)] as const)].map(
      ([type, error]) => ({
        type: 'store' as const,
        kind,
        name: `${lifetime.name}/${type}`,
        state: 'degraded' as const,
        reason: `Messages from PostgreSQL are not being delivered. ${plainError(error).message}`,
      }),
    ),
  }));
  poller.pollSoon();
}
