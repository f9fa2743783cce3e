/**
 * Keeps a member's read table equal to its store. A record is what the member would reply to a `fetch` at that moment.
 *
 * The driver sends a step's acknowledgements after the step, so a write is in the table before it is acknowledged. The
 * host must close the table before another incarnation of the member starts, because that one writes a new table.
 */
import { hashKey } from '@troupe/hash-ring';
import type { Core, Event } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { Register } from '../../core/data/entry.ts';
import { getEntry } from '../../core/data/merkle-store.ts';
import { mayServe } from '../../core/state/admission.ts';
import { isEmpty } from '../../core/state/journal.ts';
import type { AccessedKeys, Dht, DhtState } from '../../core/state/state.ts';
import { TableWriter } from './read-table.ts';

/** Asks a member of a last-writer store for its table, which is created on first use. It never leaves the process. */
export interface ShareRequest {
  readonly kind: 'share';
  /** Simulations use small tables, so that they fill up. */
  readonly isSmall: boolean;
}

export interface ShareReply {
  readonly kind: 'shared';
  readonly buffer: SharedArrayBuffer;
  /** The time on the member's clock. */
  readonly now: number;
}

const TABLE_BYTES = 2 ** 23;
const SMALL_TABLE_BYTES = 2 ** 11;
/** Limits the time that it takes to create a table. Other keys are added when they are read or written. */
const FIRST_KEYS_MAX = threshold('dht.publisher.firstKeysMax', 16_384, [1, 2, 5]);
/** The epoch of a table whose member declines reads. */
const NOT_SERVING = -1;

/** Tables are not plain data, so they stay out of the state and its snapshots. */
const tables = new WeakMap<DhtState, TableWriter>();

/** Makes a member answer {@link ShareRequest}. */
export function withReadTable(core: Core<Dht>): Core<Dht> {
  return {
    ...core,
    step(state, event, out) {
      if (event.kind === 'request' && isShareRequest(event.request)) {
        const reply: ShareReply = { kind: 'shared', buffer: openTable(state, event.request).buffer, now: event.now };
        return out.reply(event.id, reply as never);
      }
      const table = tables.get(state);
      if (table === undefined) return core.step(state, event, out);
      if (collectsReads(event)) state.counters.reads += table.takeReads();
      const accessed: AccessedKeys = { changed: [], fetched: [] };
      state.accessed = accessed;
      core.step(state, event, out);
      state.accessed = undefined;
      if (event.kind === 'persisted') table.markDurable();
      update(table, state, accessed);
    },
  };
}

/** Closes the table of a member that has stopped. */
export function closeReadTable(state: DhtState): void {
  tables.get(state)?.close();
  tables.delete(state);
}

function isShareRequest(request: unknown): request is ShareRequest {
  return (request as Partial<ShareRequest> | null)?.kind === 'share';
}

function collectsReads(event: Event<Dht>): boolean {
  return event.kind === 'timeout' || (event.kind === 'request' && event.request?.kind === 'status');
}

function openTable(state: DhtState, { isSmall }: ShareRequest): TableWriter {
  const existing = tables.get(state);
  if (existing?.isClosed === false) return existing;
  const table = new TableWriter(isSmall ? SMALL_TABLE_BYTES : TABLE_BYTES);
  tables.set(state, table);
  table.clear(servedEpoch(state));
  const keys = state.store.leaves.values().flatMap((leaf) => leaf?.entries.keys() ?? []);
  for (const key of keys.take(FIRST_KEYS_MAX.value)) {
    if (table.isFull || table.epoch === NOT_SERVING) break;
    publish(table, state, key, hashKey(key));
  }
  trackDurability(table, state);
  return table;
}

function update(table: TableWriter, state: DhtState, { changed, fetched }: AccessedKeys): void {
  const epoch = servedEpoch(state);
  if (epoch !== table.epoch) return table.clear(epoch);
  if (epoch === NOT_SERVING) return;
  for (const { key, hash, entry } of changed) table.set(key, hash, entry as Register | null, state.clock);
  for (const key of fetched) {
    const hash = hashKey(key);
    if (!table.has(key, hash)) publish(table, state, key, hash);
  }
  trackDurability(table, state);
}

function publish(table: TableWriter, { store, clock }: DhtState, key: string, hash: number): void {
  table.set(key, hash, getEntry(store, key, hash) as Register | null, clock);
}

function trackDurability(table: TableWriter, { journal }: DhtState): void {
  if (!isEmpty(journal.open)) return;
  table.markFlushed();
  if (journal.writing === null) table.markDurable();
}

function servedEpoch(state: DhtState): number {
  const { me, ring } = state.view;
  return me !== null && ring.layout.conflicts === 'last-writer' && mayServe(state, true) ? ring.epoch : NOT_SERVING;
}
