/**
 * Has entities take their staged messages, oldest first. An entity reads its rows itself and deletes them in its save, so
 * this side keeps no durable state, and may repeat any request.
 */

import type { BareKernel } from '@troupe/actors/host';
import { clusterSupports } from '@troupe/actors/internal';
import { messageOfStaged, type StagedMessage } from '../data/staged-message.ts';
import { encodeValue } from '../data/values.ts';
import { namespaceOf } from '../namespaces.ts';
import type { Take } from '../routing/protocol.ts';
import { type Relayed, readRelay, relayOf } from '../sharding/legacy/relay.ts';
import type { OpenEntityStore } from '../store/entity-store.ts';
import type { StagedId } from '../store/postgres-staging.ts';
import { stagedRowsOf } from '../store/restored-staging.ts';
import { askEntity, orderHookOf } from './intake.ts';
import { decodeOn } from './service-handle.ts';

/** The messages of one entity. */
type Group = { readonly id: StagedId; readonly message: StagedMessage }[];

export class StagedDelivery {
  private readonly kernel: BareKernel;
  private readonly store: OpenEntityStore;
  private readonly type: string;
  /** Set once the relay of an earlier release can no longer change. */
  private retired: Relayed | undefined = undefined;
  /** Whether an earlier request, perhaps of another process, may have ended its receiver's thread. */
  private isRepeated = true;

  constructor(kernel: BareKernel, store: OpenEntityStore, type: string) {
    this.kernel = kernel;
    this.store = store;
    this.type = type;
  }

  async relayed(): Promise<Relayed> {
    const isFinal = clusterSupports(this.kernel, '0.5');
    if (isFinal && this.retired !== undefined) return this.retired;
    const relayed = readRelay(this.type, (await this.store.load([relayOf(this.type)]))[0]);
    this.retired = isFinal && relayed.receivers.length === 0 ? relayed : undefined;
    return relayed;
  }

  /**
   * Delivers pages while `onPage` returns true. An entity that takes nothing holds up only the messages that must follow
   * its own. Resolves with whether none is left, or rejects with the first error at the end.
   */
  async run(onPage: (hasProgress: boolean) => boolean): Promise<boolean> {
    const { kernel, store, type } = this;
    const [rows, { ids: forwarded, receivers }] = [stagedRowsOf(store), await this.relayed()];
    if (namespaceOf(type) === 'queue' && store.staging !== undefined) {
      if (receivers.length === 0) await store.staging.adopt(type, forwarded);
      return onPage(receivers.length === 0);
    }
    const decode = (bytes: Uint8Array): unknown => decodeOn(kernel, namespaceOf(type), bytes);
    const orderOf = ([first]: Group) => orderHookOf(kernel, type)?.(first!.message[2], first!.message[3], decode);
    const [blockedKeys, blockedOrders] = [new Set(receivers), new Set<string | undefined>()];
    const [skipped, errors]: [string[], unknown[]] = [[], []];
    const deliver = async (group: Group, order: string | undefined): Promise<void> => {
      const key = group[0]!.message[1];
      const take = () => this.take(key, group, order === undefined ? 'saved' : 'sent').catch((e) => !errors.push(e));
      // The rows may be gone after a failure, and only a second request shows when the next entity may follow.
      if (!blockedKeys.has(key) && !blockedOrders.has(order) && ((await take()) || (order && (await take())))) return;
      blockedKeys.add(key);
      if (order !== undefined) blockedOrders.add(order);
      skipped.push(...group.map(({ id }) => id[0]));
    };
    for (let page = await rows.oldest(type, skipped); page.length > 0; page = await rows.oldest(type, skipped)) {
      const isForwarded = page.some(({ id }) => forwarded.some((each) => each[0] === id[0] && each[1] === id[1]));
      if (isForwarded) await rows.remove(type, forwarded);
      const messages = isForwarded
        ? []
        : page.map(({ id, message }) => ({ id, message: decode(message) as StagedMessage }));
      const before = skipped.length;
      const groups = Map.groupBy(messages, ({ message }) => message[1]).values();
      const deliveries = Array.from(
        Map.groupBy(groups, (group) => orderOf(group)?.name),
        async ([order, left]) => {
          const width = orderOf(left[0] as Group)?.width ?? left.length;
          while (left.length > 0) await Promise.all(left.splice(0, width).map((group) => deliver(group, order)));
        },
      );
      await Promise.all(deliveries);
      this.isRepeated = errors.length > 0;
      if (!onPage(skipped.length - before < page.length)) return false;
    }
    if (errors.length > 0 && skipped.length > 0) throw errors[0];
    return skipped.length === 0;
  }

  private async take(key: string, group: Group, until: Take['until']): Promise<boolean> {
    const { kernel, store, type, isRepeated } = this;
    const take: Take = { op: 'take', ids: group.map(({ id }) => id), until, isRepeated };
    if (clusterSupports(kernel, '0.5')) return await askEntity(kernel, { type, key, kind: null, payload: take });
    // A host with release 0.4 cannot take rows, but recognizes a repeat by its request id.
    for (const { id, message } of group) {
      const [, , kind, , context] = message;
      const payload = { op: 'send', kind, payload: encodeValue('payload', messageOfStaged(message)), context };
      await askEntity(kernel, { type, key, kind: null, payload, requestId: `staged ${id[0]}` });
      await stagedRowsOf(store).remove(type, [id]);
    }
    return true;
  }
}
