/** The definitions that `troupe bench WORKLOAD` runs. Worker threads import this module by its URL. */

import { defineActor, type Ref } from '@troupe/actors';
import { defineEntity } from '@troupe/entity';
import { definePbft } from '@troupe/pbft/service';
import { defineRaft, keyValue } from '@troupe/raft/service';

export const RaftStore = defineRaft(import.meta, 'RaftStore', keyValue());

export const PbftStore = definePbft(import.meta, 'PbftStore', keyValue());

export const Counter = defineEntity(import.meta, 'Counter', {
  init: () => ({ count: 0, payload: '' }),
  on: {
    increment(state, payload: string) {
      state.payload = payload;
      return ++state.count;
    },
    count: (state) => state.count,
  },
});

interface RelayProtocol {
  pass(): void;
}

/** A member of a ring, which passes each token to the next member. A snapshot includes its spawn argument. */
export const Relay = defineActor(import.meta, 'Relay', {
  init: (_payload: string) => ({ next: undefined as Ref<RelayProtocol> | undefined }),
  on: {
    connect(state, next: Ref<RelayProtocol>) {
      state.next = next;
    },
    pass(state, _none: undefined, ctx) {
      if (!ctx.isStopping) state.next?.tell.pass();
    },
  },
});
