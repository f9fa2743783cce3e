/** Connects the coordinator, which is not part of any actor's state, to its actor and to the nodes of its process. */

import type { BareKernel } from '@troupe/actors/host';
import { threshold } from '@troupe/protocol/internal';
import { type EntityRecord, pack, peekRecord } from '../data/record.ts';
import { notStarted } from '../errors.ts';
import { type Namespace, register } from '../namespaces.ts';
import { unpackChanges } from '../routing/packed-changes.ts';
import type { CoordinatorMessage, Description, KeysPage, KeysQuery } from '../routing/protocol.ts';
import type { EntityId } from '../store/entity-store.ts';
import { keysWithPrefix } from '../store/key-pages.ts';
import { stagedRowsOf } from '../store/restored-staging.ts';
import type { Coordinator } from './coordinator.ts';
import { serveStaging } from './staging-calls.ts';

/** The reply to a load ends after about this many bytes, so that it fits in a message. */
const LOAD_BYTES = threshold('entity.coordinator-link.loadBytes', 2 ** 22, [1, 64, 1_024]);
/** The most records that one page of keys examines. */
const KEYS_PAGE = threshold('entity.coordinator-link.keysPage', 128, [1, 2, 5]);
/** A record's state begins within this many bytes. It is empty if the entity has been erased. */
const HEADER_BYTES = 160;
const EMPTY_STATE = pack(new Uint8Array(0));

/** It outlives a coordinator that has stopped, so that `start` can be called again. */
export class CoordinatorLink {
  /** Whether the entities are starting or running. */
  isUsed = false;
  coordinator: Coordinator | undefined = undefined;

  private readonly namespace: Namespace;

  constructor(kernel: BareKernel, namespace: Namespace) {
    this.namespace = namespace;
    const list = Array.isArray;
    serveStaging(kernel, namespace, () => this.started);
    register<CoordinatorMessage>(kernel, namespace, {
      'entity-describe': { fields: [], handle: () => this.describe() },
      'entity-status': { fields: [], handle: (_from, { timeout }) => this.started.local.load(timeout) },
      'entity-stuck': { fields: [], handle: (_from, { longerThan }) => this.started.local.stuck(longerThan) },
      'entity-keys': { fields: [], handle: (_from, query) => this.keys(query) },
      'entity-states': { fields: [], handle: (_from, query) => this.states(query) },
      'entity-item': { fields: [], handle: async (_from, { id }) => (await this.started.store.loadItems?.([id]))?.[0] },
      'entity-items': { fields: [], handle: (_from, { range }) => this.started.store.listItems?.(range) },
      'entity-staged': {
        fields: [['ids', list]],
        handle: (_from, { type, ids }) => stagedRowsOf(this.started.store).read(type, ids),
      },
      'entity-routes': { fields: [], handle: (_from, { needed }) => this.started.routes(needed) },
      'entity-suspect': { fields: [], handle: (_from, { host }) => this.started.suspect(host) },
      'entity-knows': { fields: [], handle: (_from, { type }) => this.started.knows(type) },
      'entity-need': { fields: [], handle: (_from, { need, retryIn }) => this.started.onNeed(need, retryIn) },
      'entity-load': { fields: [['ids', list]], handle: (_from, { ids }) => this.load(ids) },
      'entity-save': { fields: [['changes', list]], handle: (_from, { changes }) => this.started.save(changes) },
      'entity-save-packed': {
        fields: [
          ['entries', list],
          ['keys', list],
        ],
        handle: (_from, packed) => this.started.save(unpackChanges(packed)),
      },
      'entity-epochs': { fields: [['shards', list]], handle: (_from, { shards }) => this.started.store.epochs(shards) },
      'entity-lost': {
        fields: [['leases', list]],
        handle: (_from, { leases, isFenced }) => this.started.onLost(leases, isFenced),
      },
    });
  }

  /** @throws TROUPE_ENTITY_NOT_STARTED */
  get started(): Coordinator {
    if (this.coordinator === undefined) throw notStarted(undefined, this.namespace);
    return this.coordinator;
  }

  private describe(): Description | undefined {
    const description = this.coordinator?.describe(this.namespace);
    if (description === undefined) return undefined;
    const { staging, identity, isCustom } = this.started.store;
    // Release 0.2 keeps no index, and a rollback can have opened any separate store with it. A custom store may have been
    // given `acceptsAnyType` later.
    const wasAlwaysIndexed =
      !isCustom && identity?.kind === 'durable' && identity.merged?.[this.namespace] === undefined;
    return { ...description, wasAlwaysIndexed, ...(staging && { staging: staging.target }) };
  }

  /** An erased entity can still have a record, so a record must be read unless its start shows a state. */
  private async keys({ type, after, prefix = '', having }: KeysQuery): Promise<KeysPage> {
    const { store } = this.started;
    const all = await keysWithPrefix(store, type, prefix, after, KEYS_PAGE.value);
    let ids = all.map((key) => ({ type, key }));
    if (having === 'state' && store.loadStarts !== undefined && ids.length > 0) {
      const starts = await store.loadStarts(ids, HEADER_BYTES);
      ids = ids.filter((_, index) => Buffer.from(starts[index] ?? EMPTY_STATE).indexOf(EMPTY_STATE) >= 0);
    }
    const records = ids.length === 0 ? [] : await store.load(ids);
    const keys = new Set(all);
    for (const [index, { key }] of ids.entries()) {
      const record = records[index];
      if (record === undefined || !has(peekRecord(type, record), having)) keys.delete(key);
    }
    return { keys: [...keys], last: all.at(-1) };
  }

  private async states({ type, after, prefix = '' }: Omit<KeysQuery, 'having'>): Promise<KeysPage> {
    const all = await keysWithPrefix(this.started.store, type, prefix, after, KEYS_PAGE.value);
    const records = all.length === 0 ? [] : await this.load(all.map((key) => ({ type, key })));
    const found = records.flatMap((bytes, index) => {
      const record = bytes && peekRecord(type, bytes);
      return record && record.extras?.expiresAt === undefined ? [[all[index] as string, record.state] as const] : [];
    });
    return { keys: found.map(([key]) => key), states: found.map(([, state]) => state), last: all[records.length - 1] };
  }

  private async load(ids: readonly EntityId[]): Promise<readonly (Uint8Array | undefined)[]> {
    const { store } = this.started;
    const records = await (store.loadFirst?.(ids) ?? store.load(ids));
    let count = 0;
    for (let bytes = 0; count < records.length && bytes < LOAD_BYTES.value; count++)
      bytes += records[count]?.length ?? 0;
    return records.slice(0, count);
  }
}

/** A record that cannot be read may have a state, of any version. */
function has(record: EntityRecord | undefined, what: KeysQuery['having']): boolean {
  const { expiresAt, setAside, itemVersions } = record?.extras ?? {};
  if (what === 'setAside') return setAside !== undefined;
  if (expiresAt !== undefined) return false;
  return what === 'state' || record?.version !== what.otherVersionThan || itemVersions !== undefined;
}
