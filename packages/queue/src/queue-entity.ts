/** The entity that holds one queue or topic. Its handlers run none of the application's code. */

import type { EntityContext, EntityDefinition, EntityRef } from '@troupe/entity';
import { defineEntityIn } from '@troupe/entity/extension';
import { type Admitted, admit, admitCommitted, findFullLane } from './admission.ts';
import { activeIn, type Exchange, exchange, extendLeases, type Join, join, nextDue, type Reply } from './dispatch.ts';
import { unknownQueue } from './errors.ts';
import { type DeadEntry, FORMAT_VERSION, KEYS, newLane, newState, type Settings, type State } from './format.ts';
import { Lane, nameOfLane, withPayloads } from './lane.ts';
import type { NewMessage } from './message.ts';

/** The counts of a queue or of a subscription. */
export interface QueueStats {
  /** The name of the queue, or `topic/subscription`. */
  readonly name: string;
  /** The messages that have not finished: the sum of `ready`, `active`, `delayed` and `blocked`. */
  readonly depth: number;
  /** The depth from which producers wait. */
  readonly maxDepth: number;
  /** The messages that wait for a consumer. */
  readonly ready: number;
  /** The messages that consumers have. */
  readonly active: number;
  /** The messages with a delay or a backoff. They count here until a consumer finds them due. */
  readonly delayed: number;
  /** The messages that wait for an earlier one with the same ordering key. */
  readonly blocked: number;
  /** The dead letters. */
  readonly dead: number;
  /** The total of completed messages. */
  readonly completed: number;
  /** The total of retries after a failure or a crash. */
  readonly retried: number;
}

type Watch = { readonly lane: string; readonly consumer: number; readonly dueAt: number };
type Page = { readonly lane: string; readonly after: number; readonly limit: number };
type Resolution = { readonly lane: string; readonly id: number; readonly isRequeued: boolean };

export interface QueueProtocol {
  add(messages: readonly NewMessage[]): Promise<Admitted>;
  addCommitted(message: NewMessage): Promise<void>;
  join(request: Join): { consumer: number; delay: number };
  exchange(request: Exchange): Promise<Reply>;
  stats(): QueueStats[];
  deadLetters(page: Page): Promise<DeadEntry[]>;
  resolve(resolution: Resolution): Promise<boolean>;
  /** Yields when no lane is full. */
  capacity(): AsyncGenerator<null>;
  /** Yields when a message is ready, or becomes due earlier than the consumer expects. */
  available(watch: Watch): AsyncGenerator<null>;
}

export type QueueRef = EntityRef<QueueProtocol>;

/** Defines the entity of a queue. Its only key is the empty string. */
export function defineQueueEntity(meta: Pick<ImportMeta, 'url'>, settings: Settings): EntityDefinition<QueueProtocol> {
  const laneOf = (state: State, name: string, ctx: EntityContext): Lane => {
    const own = settings.lanes.get(name);
    if (own === undefined) throw unknownQueue(nameOfLane(settings.name, name));
    return new Lane(own, state, name, ctx);
  };
  return defineEntityIn('queue', meta, settings.name, {
    version: FORMAT_VERSION,
    init: newState,
    hooks: {
      activated(state, ctx) {
        for (const name of state.lanes.keys()) if (settings.lanes.has(name)) extendLeases(laneOf(state, name, ctx));
      },
    },
    readOnly: ['stats'],
    on: {
      add: (state, messages: readonly NewMessage[], ctx) => admit(settings, state, messages, ctx),
      addCommitted: (state, message: NewMessage, ctx) => admitCommitted(settings, state, message, ctx),
      join: (state, request: Join, ctx) => join(state, laneOf(state, request.lane, ctx), request),
      exchange: (state, request: Exchange, ctx) => exchange(state, laneOf(state, request.lane, ctx), request, ctx),
      stats: (state) => [...settings.lanes.keys()].map((lane) => statsOf(settings, state, lane)),
      async deadLetters(state, { lane, after, limit }: Page, ctx) {
        const { name } = laneOf(state, lane, ctx);
        const page = await ctx.items.range<DeadEntry>({ prefix: `${name}/x/`, after: KEYS.dead(name, after), limit });
        const entries = page.map(([, entry]) => entry);
        return await withPayloads(entries, ctx);
      },
      resolve: (state, { lane, id, isRequeued }: Resolution, ctx) => laneOf(state, lane, ctx).resolve(id, isRequeued),
      async *capacity(_state, _none: undefined, ctx) {
        for await (const state of ctx.changes()) if (findFullLane(settings, state) === undefined) yield null;
      },
      async *available(_state, { lane, consumer, dueAt }: Watch, ctx) {
        for await (const { lanes } of ctx.changes()) {
          const state = lanes.get(lane);
          if (state !== undefined && (state.head < state.tail || nextDue(state, consumer) < dueAt)) yield null;
        }
      },
    },
  }) as EntityDefinition<never>;
}

function statsOf({ name: queue, maxDepth }: Settings, { lanes }: State, lane: string): QueueStats {
  const state = lanes.get(lane) ?? newLane();
  const { depth, delayed, dead, completed, retried } = state;
  const [name, ready, active] = [nameOfLane(queue, lane), state.tail - state.head, activeIn(state)];
  const blocked = depth - ready - active - delayed;
  return { name, depth, maxDepth, ready, active, delayed, blocked, dead, completed, retried };
}

/** Waits for the first item of a stream. */
export async function firstOf(stream: AsyncIterable<unknown>): Promise<void> {
  for await (const _item of stream) return;
}
