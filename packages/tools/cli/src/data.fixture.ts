import { defineEntity, eventLog } from '@troupe/entity';
import { defineDurableTopic, defineQueue } from '@troupe/queue';
import { defineWorkflow } from '@troupe/workflow';

export const Account = defineEntity(import.meta, 'Account', {
  init: () => ({ cents: 0n, tags: new Set<string>() }),
  eventLog: eventLog<string>({ keep: 10 }),
  on: {
    add(state, tag: string, ctx) {
      state.cents += 5n;
      state.tags.add(tag);
      ctx.items.put(tag, new Date(0));
      ctx.append(tag);
    },
    close: (_state, _none: undefined, ctx) => ctx.erase(),
  },
});

export const Mails = defineQueue<string>(import.meta, 'Mails', { retry: { attempts: 1 } });
export const News = defineDurableTopic<string>(import.meta, 'News', { subscriptions: { web: {}, app: {} } });

export const Order = defineWorkflow(import.meta, 'Order', async (flow, delay: number) => {
  await flow.sleep(delay);
  return await flow.step('charge', () => 'x'.repeat(delay === 1 ? 200_000 : 1));
});
