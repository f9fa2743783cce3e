/** Delivers the jobs, begins and events that a stop has left in outboxes, so that calls after the start follow them. */

import type { BareKernel } from '@troupe/actors/host';
import { peekRecord } from '../data/record.ts';
import { RECOVERY_DELAY } from '../delivery/outbox.ts';
import { namespaceOf } from '../namespaces.ts';
import { shardOf, splitId } from '../routing/placement.ts';
import type { Take } from '../routing/protocol.ts';
import type { Coordinator } from '../sharding/coordinator.ts';
import { LOAD_MAX } from '../sharding/store-client.ts';
import { within } from '../waiting.ts';
import { askEntity } from './intake.ts';

/** The bounds on the delay of a start. The reminder clock wakes the remaining senders. */
const LIMITS = { entities: 4_096, milliseconds: 5_000 } as const;
const SEND: Take = { op: 'take', ids: [], until: 'sent', isRepeated: false };

/** Never rejects. */
export function deliverOutboxes(kernel: BareKernel, coordinator: Coordinator): Promise<void> {
  const { store, local } = coordinator;
  const deliver = async (): Promise<unknown> => {
    const until = Math.floor(kernel.host.clock.wall()) + RECOVERY_DELAY;
    const due = local.owned.size === 0 ? [] : await store.due([...local.owned.keys()], until, LIMITS.entities);
    const left = due.filter(({ type, key }) => local.serves(type, shardOf(type, key)) && coordinator.hasHostFor(type));
    const sending: Promise<unknown>[] = [];
    while (left.length > 0) {
      const ids = left.splice(0, LOAD_MAX.value);
      const records = await store.load(ids);
      for (const [index, { type, key }] of ids.entries()) {
        const { messages = [], attached } = (records[index] && peekRecord(type, records[index])?.extras?.outbox) ?? {};
        const receivers = messages.map(([to]) => splitId(to).type);
        const hasWork = attached !== undefined || receivers.some((to) => namespaceOf(to) !== 'entity');
        if (hasWork && receivers.every((to) => coordinator.hasHostFor(to)))
          sending.push(askEntity(kernel, { type, key, kind: null, payload: SEND }).catch(() => {}));
      }
    }
    return await Promise.all(sending);
  };
  return within(kernel, LIMITS.milliseconds, deliver());
}
