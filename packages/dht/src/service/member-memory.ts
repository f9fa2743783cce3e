/** Connects a member to the memory gauge of its thread. */
import type { Context } from '@troupe/actors';
import type { Core } from '@troupe/protocol';
import { MemoryGuard } from '@troupe/service-kit/internal';
import { setOwnMemory } from '../core/memory.ts';
import { RULES } from '../core/rules.ts';
import type { Dht, DhtState } from '../core/state.ts';

/** Guards are not plain data, so they stay out of the state and its snapshots. */
const guards = new WeakMap<DhtState, MemoryGuard>();

export function guardMemory(state: DhtState, ctx: Context): void {
  // The system snapshots of earlier releases lack these fields. The guard needs only the changes of the size.
  state.full ??= [];
  state.store.bytes ??= 0;
  guards.set(state, new MemoryGuard(ctx, () => Math.max(0, state.store.bytes)));
}

/** Reads the gauge before each event. */
export function withMemoryGuard(core: Core<Dht>): Core<Dht> {
  return {
    ...core,
    step(state, event, out) {
      const guard = guards.get(state);
      const isFull = guard?.isFull() === true;
      if (isFull !== state.full.includes(state.self))
        setOwnMemory({ state, out, now: event.now, rules: RULES }, isFull);
      if (event.kind === 'request' && event.request?.kind === 'status') state.memoryProblem = guard?.problem();
      core.step(state, event, out);
    },
  };
}
