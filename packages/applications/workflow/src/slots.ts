/**
 * Concurrency limits. Each is a semaphore, which exchanges reliable messages with its runs. A run takes the slot of its
 * key before that of its workflow, so a busy key holds up no other. A run that ends while it waits returns the slot when
 * it is granted, so the semaphore only has to count.
 */

import { hash } from 'node:crypto';
import { optionInvalid } from '@troupe/actors';
import type { EntityContext, EntityDefinition } from '@troupe/entity';
import { defineEntityIn, hasOutboxRoom, kernelOf, tellReliably } from '@troupe/entity/extension';
import type { EntityType } from '@troupe/entity/internal';
import { threshold } from '@troupe/protocol/internal';
import { storeError } from './errors.ts';
import { payloadOf, type Turn } from './history.ts';
import type { Definition } from './options.ts';
import type { Run } from './run/run.ts';
import { type HeldSlot, runRef } from './run-state.ts';

/** The waiting runs are the items from `head` up to `tail`. */
export interface SlotsState {
  limit: number;
  held: number;
  head: number;
  tail: number;
  /** For each holder, the number of its descendants that wait. */
  blocked?: Map<string, number>;
  isReported?: boolean;
}

interface Waiter {
  readonly id: string;
  readonly startedAt: number;
  /** Its ancestors that hold one of these slots. */
  readonly holders?: readonly string[];
}

/** The most grants in one handler. */
const GRANTS_MAX = threshold('workflow.slots.grantsMax', 256, [1, 2, 5]);
/** Bound the search for deadlocks. One with more holders, or across more ancestors, is not reported. */
const BLOCKED_MAX = 1_000;
const ANCESTORS_MAX = 32;
/** The delay after a failed read, or while the outbox is full, in milliseconds. */
const RETRY = 1_000;

const itemKey = (position: number): string => String(position).padStart(16, '0');

/** Its key is the workflow's name. For a limit per key, a slash and the hash of that key follow. */
export const Slots: EntityDefinition<{ wake(limit: number | undefined): void }> = defineEntityIn(
  'workflow',
  import.meta,
  'troupe.slots',
  {
    init: (): SlotsState => ({ limit: 0, held: 0, head: 0, tail: 0 }),
    idle: 1_000,
    on: {
      acquire(state, { limit, ...waiter }: Waiter & { readonly limit: number }, ctx) {
        state.limit = limit;
        if (state.head === state.tail && state.held < limit && hasOutboxRoom(ctx)) return grant(state, waiter, ctx);
        ctx.items.put(itemKey(state.tail++), waiter);
        countBlocked(state, waiter, 1);
        return grantNext(state, ctx);
      },
      release(state, limit: number, ctx) {
        state.limit = limit;
        state.held--;
        return grantNext(state, ctx);
      },
      wake(state, limit: number | undefined, ctx) {
        state.limit = limit ?? state.limit;
        return grantNext(state, ctx);
      },
    },
  },
);

function grant(state: SlotsState, { id, startedAt }: Waiter, ctx: EntityContext): void {
  state.held++;
  tellReliably(ctx, runRef(kernelOf(ctx), ctx.key.split('/')[0] as string, id), 'grant', { slot: ctx.key, startedAt });
}

async function grantNext(state: SlotsState, ctx: EntityContext): Promise<void> {
  const due = (): number => Math.min(state.limit - state.held, state.tail - state.head, GRANTS_MAX.value);
  const { head } = state;
  const range = { from: itemKey(head), limit: due() };
  for (const [key, waiter] of due() > 0 && hasOutboxRoom(ctx)
    ? await ctx.items.range<Waiter>(range).catch(() => [])
    : []) {
    ctx.items.delete(key);
    state.head++;
    countBlocked(state, waiter, -1);
    grant(state, waiter, ctx);
  }
  if (due() > 0) ctx.remind('wake', state.head > head ? 0 : RETRY);
  else if (state.held === 0) ctx.erase();
  else reportDeadlock(state, ctx);
}

function countBlocked(state: SlotsState, { holders = [] }: Waiter, change: 1 | -1): void {
  for (const holder of holders) {
    const blocked = (state.blocked ??= new Map());
    const count = (blocked.get(holder) ?? 0) + change;
    if (count <= 0) blocked.delete(holder);
    else if (blocked.has(holder) || blocked.size < BLOCKED_MAX) blocked.set(holder, count);
  }
}

function reportDeadlock(state: SlotsState, ctx: EntityContext): void {
  // An earlier release grants slots without counting.
  if (state.head === state.tail) state.blocked?.clear();
  const { blocked, limit, held, isReported } = state;
  if (blocked === undefined) return;
  state.isReported = blocked.size >= held;
  if (state.isReported && !isReported)
    ctx.log.error(
      { workflow: ctx.key.split('/')[0], limit, holders: [...blocked.keys().take(10)] },
      'every slot of a concurrency limit is held by a run whose child needs one: cancel these runs, and give the children their own workflow or key',
    );
}

/** Returns the slots that a run and its ancestors keep while its child runs. */
export function slotsForChild({ state, ctx }: Run): { readonly heldAbove?: HeldSlot[] } {
  const held = [...(state.heldAbove ?? []), ...(state.slots?.keys ?? []).map((slot) => [slot, ctx.key] as const)];
  return held.length === 0 ? {} : { heldAbove: held.slice(-ANCESTORS_MAX) };
}

/** Asks for the slots of a run that has not begun its function. Returns whether the function may run. */
export function takeSlots(run: Run, turns: readonly Turn[]): boolean {
  const { state, definition } = run;
  const { name, limit, limitPerKey, keyOf } = definition;
  if (state.applied > 0 || state.slots !== undefined || Math.min(limit, limitPerKey) === Infinity) return true;
  const keys = limit === Infinity ? [] : [name];
  try {
    if (limitPerKey !== Infinity) {
      const key = keyOf?.(run.decode(payloadOf(turns[0])) as never);
      if (typeof key !== 'string') throw optionInvalid('the result of concurrency.key', 'a string', key);
      keys.unshift(`${name}/${hash('sha256', key, 'base64url')}`);
    }
  } catch (error) {
    run.park(storeError(error));
    return false;
  }
  run.useFormat(2);
  state.slots = { keys, held: 0 };
  acquireNext(run);
  return false;
}

/** Returns the hook with which staged runs ask for their first slot in the order in which they were begun. */
export function startOrder({ limit, limitPerKey, keyOf }: Definition): Pick<EntityType['hooks'], 'orderOf'> {
  if (Math.min(limit, limitPerKey) === Infinity) return {};
  return {
    orderOf(kind, payload, decode) {
      if (kind !== 'begin') return undefined;
      if (limitPerKey === Infinity) return { name: 'all', width: limit };
      try {
        return {
          name: `key ${keyOf?.(decode((payload as { input: Uint8Array }).input) as never)}`,
          width: limitPerKey,
        };
      } catch {
        // The run is parked with this error.
        return undefined;
      }
    },
  };
}

export function acquireNext({ state: { slots, startedAt, heldAbove = [] }, ctx, definition }: Run): void {
  const slot = slots?.keys[slots.held];
  if (slot === undefined) return;
  const holders = heldAbove.filter(([held]) => held === slot).map(([, holder]) => holder);
  tellReliably(ctx, ctx.entity(Slots, slot), 'acquire', {
    id: ctx.key,
    startedAt,
    limit: limitOf(definition, slot),
    ...(holders.length > 0 && { holders }),
  });
}

export function releaseSlots({ state: { slots }, ctx, definition }: Run): void {
  for (const slot of slots?.keys.slice(0, slots.held) ?? []) releaseSlot(ctx, definition, slot);
}

export function releaseSlot(ctx: EntityContext, definition: Definition, slot: string): void {
  tellReliably(ctx, ctx.entity(Slots, slot), 'release', limitOf(definition, slot));
}

/** Every message carries the limit, so that a deployment can change it. */
export const limitOf = ({ name, limit, limitPerKey }: Definition, slot: string): number =>
  slot === name ? limit : limitPerKey;
