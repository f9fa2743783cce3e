/** The definitions that `troupe bench WORKLOAD` runs. Worker threads import this module by its URL. */

import { defineActor, type Ref } from '@troupe/actors';
import { defineEntity } from '@troupe/entity';
import { definePbft } from '@troupe/pbft/service';
import { defineRaft, keyValue } from '@troupe/raft/service';

export const RaftStore = defineRaft(import.meta, 'RaftStore', keyValue());

export const PbftStore = definePbft(import.meta, 'PbftStore', keyValue());

export const Counter = defineEntity(import.meta, 'Counter', {
  init: () => ({ count: 0 }),
  on: {
    increment: (state) => ++state.count,
    count: (state) => state.count,
  },
});

interface RelayProtocol {
  pass(): void;
}

/** A member of a ring, which passes each token to the next member. */
export const Relay = defineActor(import.meta, 'Relay', {
  init: (_?: undefined) => ({ next: undefined as Ref<RelayProtocol> | undefined }),
  on: {
    connect(state, next: Ref<RelayProtocol>) {
      state.next = next;
    },
    pass(state) {
      state.next?.tell.pass();
    },
  },
});
