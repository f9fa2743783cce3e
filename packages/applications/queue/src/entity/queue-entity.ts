/** The entity that holds one queue or topic. Its handlers run none of the application's code. */

import type { EntityContext, EntityDefinition, EntityRef } from '@troupe/entity';
import { defineEntityIn, kernelOf } from '@troupe/entity/extension';
import { expectItems, hasIntake, type IntakeProgress, REQUIRED, type ToldPages } from '@troupe/entity/internal';
import { threshold } from '@troupe/protocol/internal';
import {
  activeIn,
  type DeadEntry,
  depthOf,
  type Entry,
  FORMAT_VERSION,
  KEYS,
  type MessageState,
  newLane,
  newState,
  type Settings,
  type State,
} from '../data/format.ts';
import { newestId, resolveAlias } from '../data/message-ids.ts';
import type { NewMessage } from '../data/new-message.ts';
import { withPayloads } from '../data/payloads.ts';
import { unknownQueue } from '../errors.ts';
import { cancel, freeId, type Purge, type PurgeProgress, purge, sweep } from '../lanes/cancellation.ts';
import { type Exchange, exchange, extendLeases, type Join, join, nextDue, type Reply } from '../lanes/dispatch.ts';
import { holdersOf, recoverFrom } from '../lanes/holders.ts';
import { Lane, nameOfLane } from '../lanes/lane.ts';
import {
  buildLocators,
  type Cursor,
  checkLocators,
  type Found,
  find,
  listWithPayloads,
  oldestAge,
  stampLocators,
  unfinished,
} from '../lanes/lookup.ts';
import { type Admitted, admit, admitCommitted, findFullLane } from './admission.ts';
import { hasMovedIntake, mustNotOvertake, takeIntake, takeMovedIntake } from './intake.ts';
import { type Declaration, fireSchedule, listSchedules, type ScheduleInfo, schedule, unschedule } from './schedules.ts';
import { settleStepIds } from './step-ids.ts';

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
  /** Present while deliveries are paused. */
  readonly isPaused?: true;
}

type Watch = { readonly lane: string; readonly consumer: number; readonly dueAt: number };
type Page = { readonly lane: string; readonly after: number; readonly limit: number };
type Resolution = { readonly lane: string; readonly id: number; readonly isRequeued: boolean };
type Listing = { readonly lane: string; readonly states: readonly MessageState[]; readonly cursor: Cursor | undefined };
/** The target is an id or a deduplication id. */
type Lookup = { readonly lane: string; readonly target: number | string; readonly cancels: boolean };
/** The jobs whose request ids an entity would like to forget. */
type Jobs = { readonly lane: string; readonly ids: readonly number[] };
type Told = ToldPages & { readonly lane: string; readonly position: number; readonly id: number };
type ToldPage = { readonly lane: string; readonly id: number; readonly page: number };
type Pause = { readonly lane: string; readonly isPaused: boolean };
type Change<P, R> = (state: State, payload: P, ctx: EntityContext) => Promise<R>;

/** The subscription may have been removed, and would then fill the store if it still got messages. */
const UNLISTED =
  'this host does not list a subscription, which gets messages only from publishers that do: list it in every process, unless it was removed';
const LIST_PAGE = threshold('queue.queue-entity.listPage', 128, [1, 2, 5]);

export interface QueueProtocol {
  add(messages: readonly NewMessage[]): Promise<Admitted>;
  addCommitted(message: NewMessage): Promise<void>;
  /** Admits a page of the intake, in which this position exists. */
  intake(upTo: number): Promise<IntakeProgress>;
  join(request: Join): { consumer: number; delay: number };
  exchange(request: Exchange): Promise<Reply>;
  recordTold(change: Told): Promise<boolean>;
  told(page: ToldPage): Promise<Uint8Array | undefined>;
  holders(): string[];
  /** Takes back messages from a process that has exited. Replies with whether it may have more. */
  recover(process: string): Promise<boolean>;
  stats(): QueueStats[];
  deadLetters(page: Page): Promise<DeadEntry[]>;
  resolve(resolution: Resolution): Promise<boolean>;
  messages(listing: Listing): Promise<{ found: Found[]; cursor: Cursor | undefined }>;
  /** Replies with `again` while it builds the locators. The reply to a cancellation may be saved, so it has only the state. */
  lookUp(lookup: Lookup): Promise<Found | Pick<Found, 'state'> | undefined | 'again'>;
  purge(request: Purge): Promise<PurgeProgress>;
  pause(request: Pause): void;
  oldestAge(lane: string): Promise<number>;
  schedule(declaration: Declaration): void;
  unschedule(name: string): boolean;
  schedules(after: string): Promise<ScheduleInfo<Uint8Array>[]>;
  /** Yields when no lane is full. */
  capacity(): AsyncGenerator<null>;
  /** Yields when a message is ready, or becomes due earlier than the consumer expects. */
  available(watch: Watch): AsyncGenerator<null>;
}

/** A ref to a queue's entity. */
export type QueueRef = EntityRef<QueueProtocol>;

/** A host without a subscription would store nothing for it. These handlers put the subscriptions in its catalogue. */
export const subscriptionHandlers = ({ lanes }: Settings): string[] =>
  [...lanes.keys()].filter((lane) => lane !== '').map((lane) => REQUIRED + lane);

/** Defines the entity of a queue. Its only key is the empty string. */
export function defineQueueEntity(meta: Pick<ImportMeta, 'url'>, settings: Settings): EntityDefinition<QueueProtocol> {
  const laneOf = (state: State, name: string, ctx: EntityContext): Lane => {
    const own = settings.lanes.get(name);
    if (own === undefined) throw unknownQueue(nameOfLane(settings.name, name));
    return new Lane(own, state, name, ctx);
  };
  const takeMoved = moving((state, _none: undefined, ctx) => takeMovedIntake(settings, state, ctx));
  return defineEntityIn('queue', meta, settings.name, {
    version: FORMAT_VERSION,
    init: newState,
    hooks: {
      addsWork: ({ kind }) => kind === 'add' || kind === 'addCommitted' || kind === 'fireSchedule',
      activated(state, ctx) {
        // The lanes of release 0.2 lack some fields.
        for (const [name, lane] of state.lanes) state.lanes.set(name, { ...newLane(), ...lane });
        checkLocators(state);
        for (const name of state.lanes.keys())
          if (settings.lanes.has(name)) extendLeases(laneOf(state, name, ctx));
          else if (kernelOf(ctx).nodes.remote !== undefined) ctx.log.warn({ subscription: name }, UNLISTED);
        return expectItems(ctx) && !hasIntake(kernelOf(ctx)) ? takeMoved(state, undefined, ctx) : undefined;
      },
    },
    readOnly: ['stats', 'holders'],
    on: {
      ...Object.fromEntries(subscriptionHandlers(settings).map((kind) => [kind, () => {}])),
      add: moving(async (state, messages: readonly NewMessage[], ctx) => {
        if (!hasMovedIntake(ctx)) return await admit(settings, state, messages, ctx);
        await takeMovedIntake(settings, state, ctx);
        return { results: [], fullLane: undefined };
      }),
      addCommitted: moving(async (state, message: NewMessage, ctx) => {
        mustNotOvertake(settings, message, ctx);
        await admitCommitted(settings, state, message, ctx);
      }),
      intake: moving(async (state, upTo: number, ctx): Promise<IntakeProgress> => {
        const isTaken = (state.intake?.position ?? 0) >= upTo;
        const hasMore = !isTaken && (await takeIntake(settings, state, upTo, ctx));
        return { position: state.intake?.position ?? 0, hasMore };
      }),
      async takeMovedIntake(state, _none: undefined, ctx): Promise<{ inIntake: boolean }> {
        await takeMoved(state, undefined, ctx);
        return { inIntake: hasMovedIntake(ctx) };
      },
      join: (state, request: Join, ctx) => join(state, laneOf(state, request.lane, ctx), request),
      exchange: moving((state, request: Exchange, ctx) => exchange(state, laneOf(state, request.lane, ctx), request)),
      recordTold: (state, change: Told, ctx) =>
        laneOf(state, change.lane, ctx).recordTold(change.position, change.id, change),
      told: (_state, { lane, id, page }: ToldPage, ctx) => ctx.items.get(KEYS.told(lane, id, page)),
      holders: holdersOf,
      settleStepIds,
      recover: moving(async (state, process: string, ctx) => {
        for (const name of settings.lanes.keys())
          if (state.lanes.has(name) && (await recoverFrom(laneOf(state, name, ctx), process))) return true;
        return false;
      }),
      stats: (state) => [...settings.lanes.keys()].map((lane) => statsOf(settings, state, lane)),
      async deadLetters(state, { lane, after, limit }: Page, ctx) {
        const { name } = laneOf(state, lane, ctx);
        const page = await ctx.items.range<DeadEntry>({ prefix: `${name}/x/`, after: KEYS.dead(name, after), limit });
        const entries = page.map(([, entry]) => entry);
        return await withPayloads(entries, ctx);
      },
      resolve: moving(async (state, { lane: name, id, isRequeued }: Resolution, ctx) => {
        const [lane, own] = [laneOf(state, name, ctx), await resolveAlias(id, ctx)];
        const discarded = isRequeued ? undefined : await ctx.items.get<Entry>(KEYS.dead(name, own));
        if (discarded !== undefined) await freeId(lane, discarded);
        return await lane.resolve(own, isRequeued);
      }),
      messages: (state, { lane, states, cursor }: Listing, ctx) =>
        listWithPayloads(laneOf(state, lane, ctx), states, cursor, LIST_PAGE.value),
      lookUp: moving((state, lookup: Lookup, ctx) => lookUp(laneOf(state, lookup.lane, ctx), lookup)),
      unfinished: moving((state, { lane, ids }: Jobs, ctx) => unfinished(laneOf(state, lane, ctx), ids)),
      purge: moving((state, request: Purge, ctx) => purge(laneOf(state, request.lane, ctx), newestId(state), request)),
      pause(state, { lane, isPaused }: Pause, ctx) {
        laneOf(state, lane, ctx).state.isPaused = isPaused;
      },
      oldestAge: (state, lane: string, ctx) => oldestAge(laneOf(state, lane, ctx)),
      schedule: (_state, declaration: Declaration, ctx) => schedule(declaration, ctx),
      unschedule: (_state, name: string, ctx) => unschedule(name, ctx),
      schedules: (_state, after: string, ctx) => listSchedules(after, ctx),
      fireSchedule: moving((state, name: string, ctx) => fireSchedule(settings, state, name, ctx)),
      async *capacity(_state, _none: undefined, ctx) {
        for await (const state of ctx.changes()) if (findFullLane(settings, state) === undefined) yield null;
      },
      async *available(_state, { lane, consumer, dueAt }: Watch, ctx) {
        for await (const { lanes } of ctx.changes()) {
          const state = lanes.get(lane);
          if (state === undefined || state.isPaused) continue;
          if (state.head < state.tail || nextDue(state, consumer) < dueAt) yield null;
        }
      },
    },
  }) as EntityDefinition<never>;
}

/** Wraps a handler that moves messages. */
function moving<P, R>(change: Change<P, R>): Change<P, R> {
  return async (state, payload, ctx) => {
    const result = await change(state, payload, ctx);
    stampLocators(state);
    return result;
  };
}

async function lookUp(lane: Lane, { target, cancels }: Lookup): ReturnType<QueueProtocol['lookUp']> {
  if (!(await buildLocators(lane))) return 'again';
  const found = await find(lane, typeof target === 'number' ? await resolveAlias(target, lane.ctx) : target);
  if (found === undefined) return undefined;
  if (!cancels) return { ...found, entry: (await withPayloads([found.entry], lane.ctx))[0] as Entry };
  // The entries of earlier releases lack their deduplication id.
  const isOwnId = typeof target === 'string' && lane.name === '';
  await cancel(lane, isOwnId ? { ...found, entry: { ...found.entry, deduplicationId: target } } : found);
  await sweep(lane);
  return { state: found.state };
}

export function statsOf({ name: queue, maxDepth }: Settings, { lanes }: State, lane: string): QueueStats {
  const state = lanes.get(lane) ?? newLane();
  const { head, tail, dead, completed, retried, isPaused } = state;
  const ranked = state.ranked.early + state.ranked.late;
  const [name, depth, active] = [nameOfLane(queue, lane), depthOf(state), activeIn(state)];
  const [ready, delayed] = [tail - head - state.tombstones.ready + ranked, state.delayed - ranked];
  const blocked = depth - ready - active - delayed;
  return {
    name,
    depth,
    maxDepth,
    ready,
    active,
    delayed,
    blocked,
    dead,
    completed,
    retried,
    ...(isPaused && { isPaused }),
  };
}

/** Waits for the first item of a stream. */
export async function firstOf(stream: AsyncIterable<unknown>): Promise<void> {
  for await (const _item of stream) return;
}
