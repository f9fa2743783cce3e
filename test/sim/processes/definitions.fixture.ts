/** Actors and state machines for the simulations of processes. */
import { currentProcess } from '@troupe/actors/host';
import { defineActor } from 'troupe';
import { defineRaft, keyValue } from 'troupe/raft';

export const Store = defineRaft(import.meta, 'Store', keyValue());

export const Worker = defineActor(import.meta, 'Worker', {
  init: () => ({ done: 0 }),
  on: {
    async work(state, ticks: number, ctx) {
      await ctx.sleep(ticks);
      return ++state.done;
    },
    now: (_state, _payload: undefined, ctx) => ctx.now(),
    lock: async (_state, path: string) => typeof (await currentProcess()?.host.disk?.lock(path)),
    exit: (): void => process.exit(3),
    fail(): void {
      throw new Error('told to fail');
    },
  },
});
