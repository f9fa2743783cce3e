/** A fast producer and a slow consumer. Neither has flow-control code: the consumer's bounded mailbox provides it. */

import { defineActor, type Ref } from 'troupe';

export interface Item {
  readonly serial: number;
  readonly text: string;
}

export interface ConsumerProtocol {
  item(item: Item): void;
}

/**
 * The consumer's mailbox capacity. With the default `block` policy, a sender that exceeds it is paused until there is
 * space.
 */
export const CAPACITY = 32;
/** The number of characters per item. */
export const ITEM_SIZE = 1_024;
/** The consumer sleeps for 1 ms after this many items. */
const RESTS_AFTER = 64;

export const Producer = defineActor(import.meta, 'Producer', {
  init: (consumer: Ref<ConsumerProtocol>) => ({ consumer, made: 0 }),
  on: {
    // Send one item per message, because an actor can be paused only between messages.
    produce(state, items: number, ctx) {
      state.consumer.tell.item({ serial: state.made++, text: 'x'.repeat(ITEM_SIZE) });
      if (items > 1) ctx.self.tell.produce(items - 1);
    },
  },
});

export const Consumer = defineActor(import.meta, 'Consumer', {
  init: () => ({ taken: 0, inOrder: true }),
  mailbox: { capacity: CAPACITY, overflow: 'block' },
  on: {
    async item(state, { serial }: Item, ctx) {
      state.inOrder &&= serial === state.taken;
      state.taken++;
      if (state.taken % RESTS_AFTER === 0) await ctx.sleep(1);
    },
    summary: (state) => state,
  },
});
