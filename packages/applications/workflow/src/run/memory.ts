/** The parts of runs that are only in memory. A bounded cache keeps them after their entities have been passivated. */

import type { EntityContext } from '@troupe/entity';
import { activationOf, serviceOf } from '@troupe/entity/extension';
import { epochOf } from '@troupe/entity/internal';
import { threshold } from '@troupe/protocol/internal';
import type { Execution } from '../execution/execution.ts';
import type { Entry, Turn } from '../history.ts';
import type { RunState } from '../run-state.ts';
import { Attempts } from './attempt.ts';

/** The estimated bytes of one node's cache. The least recently used runs are dropped first. */
const CACHE_BYTES_MAX = threshold('workflow.memory.cacheBytesMax', 2 ** 27, [1, 16_384]);
const TURN_BYTES = 2_048;
/** A shorter history is not cached, because it replays quickly. */
const CACHED_TURNS_MIN = threshold('workflow.memory.cachedTurnsMin', 16, [1, 2, 5]);

export interface Memory {
  /** It is valid only for this revision, and only while no other node can have changed the run. */
  revision: number;
  readonly epoch: number;
  turns?: Turn[] | undefined;
  execution?: Execution | undefined;
  /** The operations that had a compensation when the last of them had ended. */
  undoable?: Entry[] | undefined;
}

interface Active {
  readonly memory: Memory;
  readonly attempts: Attempts;
}

interface Cache {
  bytes: number;
  readonly runs: Map<string, { readonly memory: Memory; readonly bytes: number }>;
}

const active = new WeakMap<object, Active>();
/** By the definitions of a node's service, so that each start of the service has a new cache. */
const caches = new WeakMap<object, Cache>();

export function recall(workflow: string, state: RunState, ctx: EntityContext): Active {
  const [activation, epoch] = [activationOf(ctx), epochOf(ctx)];
  const known = active.get(activation);
  let memory = known?.memory ?? caches.get(serviceOf(ctx).types)?.runs.get(`${workflow}/${ctx.key}`)?.memory;
  if (state.turns === 0) memory = { revision: 0, epoch, turns: [] };
  else if (memory?.revision !== state.revision || memory.epoch !== epoch) memory = { revision: 0, epoch };
  if (known?.memory === memory) return known;
  const parts = { memory, attempts: known?.attempts ?? new Attempts() };
  active.set(activation, parts);
  return parts;
}

export function remember(workflow: string, state: RunState, ctx: EntityContext, memory: Memory): void {
  if (state.turns < CACHED_TURNS_MIN.value && state.generation === undefined) return;
  const { types } = serviceOf(ctx);
  const cache: Cache = caches.get(types) ?? { bytes: 0, runs: new Map() };
  caches.set(types, cache);
  const drop = (key: string): void => {
    cache.bytes -= cache.runs.get(key)?.bytes ?? 0;
    cache.runs.delete(key);
  };
  // A value is held both encoded and decoded.
  const bytes = 2 * state.bytes + TURN_BYTES * Math.max(state.turns, state.entries, CACHED_TURNS_MIN.value);
  const key = `${workflow}/${ctx.key}`;
  drop(key);
  if (memory.execution === undefined || bytes > CACHE_BYTES_MAX.value) return;
  cache.runs.set(key, { memory, bytes });
  cache.bytes += bytes;
  while (cache.bytes > CACHE_BYTES_MAX.value) drop(cache.runs.keys().next().value as string);
}
