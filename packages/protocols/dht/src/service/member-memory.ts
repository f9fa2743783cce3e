/** Connects a member to the memory gauge of its thread. */
import type { Context } from '@troupe/actors';
import type { Core } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { MemoryGuard } from '@troupe/service-kit/internal';
import { setOwnMemory } from '../core/state/memory.ts';
import { RULES } from '../core/state/rules.ts';
import type { Dht, DhtState } from '../core/state/state.ts';

/** The growth after which the gauge is read again. Reading it for every request would slow small ones down. */
const SAMPLE_BYTES = threshold('dht.member-memory.sampleBytes', 2 ** 16, [1, 64, 1_024]);

/** Guards are not plain data, so they stay out of the state and its snapshots. */
const guards = new WeakMap<DhtState, MemoryGuard>();

export function guardMemory(state: DhtState, ctx: Context): void {
  // The system snapshots of earlier releases lack these fields. The guard needs only the changes of the size.
  state.full ??= [];
  state.store.bytes ??= 0;
  state.sampleAtBytes = 0;
  guards.set(state, new MemoryGuard(ctx, () => Math.max(0, state.store.bytes)));
}

/** Reads the gauge as the store grows, on each tick, and before each event while memory is full. */
export function withMemoryGuard(core: Core<Dht>): Core<Dht> {
  return {
    ...core,
    step(state, event, out) {
      const isStatus = event.kind === 'request' && event.request?.kind === 'status';
      if (state.store.bytes < state.sampleAtBytes && state.full.length === 0 && event.kind !== 'timeout' && !isStatus)
        return core.step(state, event, out);
      const guard = guards.get(state);
      const isFull = guard?.isFull() === true;
      if (isFull !== state.full.includes(state.self))
        setOwnMemory({ state, out, now: event.now, rules: RULES }, isFull);
      state.sampleAtBytes = state.store.bytes + SAMPLE_BYTES.value;
      if (isStatus) state.memoryProblem = guard?.problem();
      core.step(state, event, out);
    },
  };
}
