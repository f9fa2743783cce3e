/** An event queue, replicated by Raft. A received event is hidden for a while, and is delivered again unless acknowledged. */
import { defineRaft } from 'troupe/raft';
import { applyOnce, type Barrier } from 'troupe/saga';
import { plainMachine, SETTINGS } from './machine.ts';

export interface OrderPlaced {
  readonly order: string;
  readonly user: string;
}

export interface QueueStats {
  readonly backlog: number;
  readonly redelivered: number;
}

interface Delivery {
  readonly key: string;
  readonly event: OrderPlaced;
}

interface State {
  readonly pending: Map<string, { readonly event: OrderPlaced; hiddenUntil: number | null }>;
  readonly barrier: Barrier<unknown>;
  redelivered: number;
}

type Command =
  | ({ readonly kind: 'publish' } & Delivery)
  | { readonly kind: 'receive'; readonly max: number; readonly hideMilliseconds: number }
  | { readonly kind: 'acknowledge'; readonly keys: readonly string[] };

export const Queue = defineRaft(
  import.meta,
  'Queue',
  plainMachine({
    create: (): State => ({ pending: new Map(), barrier: new Map(), redelivered: 0 }),
    apply(state: State, command: Command, { time }): Delivery[] {
      switch (command.kind) {
        case 'publish': {
          const { key, event } = command;
          applyOnce(state.barrier, key, time, () => void state.pending.set(key, { event, hiddenUntil: null }));
          return [];
        }
        case 'receive':
          return receive(state, command.max, time, time + command.hideMilliseconds);
        case 'acknowledge':
          for (const key of command.keys) state.pending.delete(key);
          return [];
      }
    },
    query: ({ pending, redelivered }: State, _all: null): QueueStats => ({ backlog: pending.size, redelivered }),
  }),
  SETTINGS,
);

function receive(state: State, max: number, time: number, hiddenUntil: number): Delivery[] {
  const deliveries: Delivery[] = [];
  for (const [key, entry] of state.pending) {
    if (deliveries.length === max) break;
    if (entry.hiddenUntil !== null && entry.hiddenUntil > time) continue;
    if (entry.hiddenUntil !== null) state.redelivered++;
    entry.hiddenUntil = hiddenUntil;
    deliveries.push({ key, event: entry.event });
  }
  return deliveries;
}
