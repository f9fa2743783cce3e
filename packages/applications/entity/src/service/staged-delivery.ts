/**
 * Has entities take their staged messages, oldest first. An entity reads its rows itself and deletes them in its save, so
 * this side keeps no durable state, and may repeat any request.
 */

import type { BareKernel } from '@troupe/actors/host';
import { threshold } from '@troupe/protocol/internal';
import type { StagedMessage } from '../data/staged-message.ts';
import { namespaceOf } from '../namespaces.ts';
import type { Take } from '../routing/protocol.ts';
import { type Relayed, readRelay, relayOf } from '../sharding/legacy/relay.ts';
import type { OpenEntityStore } from '../store/entity-store.ts';
import type { StagedId, StagedRow } from '../store/postgres-staging.ts';
import { stagedRowsOf } from '../store/restored-staging.ts';
import { within } from '../waiting.ts';
import { askEntity, orderHookOf } from './intake.ts';
import { decodeOn } from './service-handle.ts';

/** The messages of one entity. */
type Group = { readonly id: StagedId; readonly message: StagedMessage }[];
type Entry = { readonly key: string; readonly ids: readonly StagedId[] };

/** The entities that take their messages in one order. A blocked lane is read again by the next pass. */
interface Lane {
  readonly left: Entry[];
  isBlocked: boolean;
  done?: Promise<void>;
}

/** With this many entities in lanes, no further rows are read until the lanes have ended. */
const QUEUED_MAX = threshold('entity.staged-delivery.queuedMax', 65_536, [1, 2, 5]);
/** How long a pass waits for the lanes, in milliseconds. The next query must name all their rows. */
const LANE_WAIT = { min: 50, perEntity: 1 / 32 } as const;

const positionsOf = ({ ids }: Entry): string[] => ids.map(([position]) => position);

export class StagedDelivery {
  private readonly kernel: BareKernel;
  private readonly store: OpenEntityStore;
  private readonly type: string;
  /** Set once the relay of an earlier release can no longer change. */
  private retired: Relayed | undefined = undefined;
  /** Whether an earlier request, perhaps of another process, may have ended its receiver's thread. */
  private isRepeated = true;
  /** They outlast a pass, so that the next one can read the later rows. */
  private readonly lanes = new Map<string, Lane>();
  /** The entries of all lanes, by key. */
  private readonly queued = new Map<string, Entry>();
  private readonly errors: unknown[] = [];

  constructor(kernel: BareKernel, store: OpenEntityStore, type: string) {
    this.kernel = kernel;
    this.store = store;
    this.type = type;
  }

  async relayed(): Promise<Relayed> {
    if (this.retired !== undefined) return this.retired;
    const relayed = readRelay(this.type, (await this.store.load([relayOf(this.type)]))[0]);
    this.retired = relayed.receivers.length === 0 ? relayed : undefined;
    return relayed;
  }

  /**
   * Delivers pages while `onPage` returns true. An entity that takes nothing, or a long lane, holds up only the messages
   * that must follow its own. Resolves with whether none is left, or rejects with the first error at the end.
   */
  async run(onPage: (hasProgress: boolean) => boolean): Promise<boolean> {
    const { kernel, store, type, lanes, queued } = this;
    const [rows, { ids: forwarded, receivers }] = [stagedRowsOf(store), await this.relayed()];
    if (namespaceOf(type) === 'queue' && store.staging !== undefined) {
      if (receivers.length === 0) await store.staging.adopt(type, forwarded);
      return onPage(receivers.length === 0);
    }
    for (const [name, { left, isBlocked }] of lanes) {
      if (!isBlocked) continue;
      lanes.delete(name);
      for (const { key } of left) queued.delete(key);
    }
    const decode = (bytes: Uint8Array): unknown => decodeOn(kernel, namespaceOf(type), bytes);
    const [blockedKeys, blockedOrders] = [new Set(receivers), new Set<string | undefined>()];
    const skipped: string[] = [];
    const deliver = async (key: string, group: Group): Promise<boolean> => {
      const order = orderHookOf(kernel, type)?.(group[0]!.message[2], group[0]!.message[3], decode);
      const entry = { key, ids: group.map(({ id }) => id) };
      const isFree = !blockedKeys.has(key) && !queued.has(key) && !blockedOrders.has(order?.name);
      if (isFree && order !== undefined) {
        this.enqueue(order.name, order.width, entry, onPage);
        return false;
      }
      if (isFree && (await this.tryTake(entry, 'saved'))) return true;
      blockedKeys.add(key);
      if (order !== undefined) blockedOrders.add(order.name);
      skipped.push(...positionsOf(entry));
      return false;
    };
    const read = (): Promise<StagedRow[]> => rows.oldest(type, [...skipped, ...queued.values().flatMap(positionsOf)]);
    const lanesDone = (): Promise<unknown> => Promise.all(Array.from(lanes.values(), ({ done }) => done));
    for (let page = await read(); page.length > 0; page = await read()) {
      const isForwarded = page.some(({ id }) => forwarded.some((each) => each[0] === id[0] && each[1] === id[1]));
      if (isForwarded) await rows.remove(type, forwarded);
      const messages = isForwarded
        ? []
        : page.map(({ id, message }) => ({ id, message: decode(message) as StagedMessage }));
      const groups = Map.groupBy(messages, ({ message }) => message[1]);
      const taken = await Promise.all(Array.from(groups, ([key, group]) => deliver(key, group)));
      // A start waits for all restored messages.
      if (store.staging === undefined || queued.size >= QUEUED_MAX.value) await lanesDone();
      this.isRepeated = this.errors.length > 0;
      if (!onPage(isForwarded || taken.includes(true))) return false;
    }
    await within(kernel, LANE_WAIT.min + queued.size * LANE_WAIT.perEntity, lanesDone());
    const [errors, isDone] = [this.errors.splice(0), skipped.length + queued.size === 0];
    this.isRepeated ||= errors.length > 0;
    if (errors.length > 0 && !isDone) throw errors[0];
    return isDone;
  }

  private enqueue(name: string, width: number, entry: Entry, onProgress: (hasProgress: true) => boolean): void {
    const { lanes, queued } = this;
    const lane = lanes.getOrInsertComputed(name, () => ({ left: [], isBlocked: false }));
    lane.left.push(entry);
    queued.set(entry.key, entry);
    // The rows may be gone after a failure, and only a second request shows when the next entity may follow.
    const take = async (each: Entry) => (await this.tryTake(each, 'sent')) || (await this.tryTake(each, 'sent'));
    // It starts when the whole page has been added.
    lane.done ??= Promise.resolve().then(async () => {
      while (lane.left.length > 0) {
        const batch = lane.left.slice(0, width);
        lane.isBlocked = (await Promise.all(batch.map(take))).includes(false) || !onProgress(true);
        if (lane.isBlocked) return;
        for (const { key } of lane.left.splice(0, batch.length)) queued.delete(key);
      }
      lanes.delete(name);
    });
  }

  private async tryTake({ key, ids }: Entry, until: Take['until']): Promise<boolean> {
    const { kernel, type, isRepeated } = this;
    const take: Take = { op: 'take', ids, until, isRepeated };
    try {
      return await askEntity(kernel, { type, key, kind: null, payload: take });
    } catch (error) {
      this.errors.push(error);
      return false;
    }
  }
}
