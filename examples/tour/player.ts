/** A ping-pong player. A ball is the number of hits remaining. */
import { defineActor, type Ref } from 'troupe';

type Opponent = Ref<{ ball(left: number): void }>;

export const Player = defineActor(import.meta, 'Player', {
  init: () => ({ hits: 0, other: undefined as Opponent | undefined }),
  on: {
    meet(state, other: Opponent) {
      state.hits = 0;
      state.other = other;
    },
    ball(state, left: number) {
      state.hits++;
      if (left > 1) state.other?.tell.ball(left - 1);
    },
    hits: (state) => state.hits,
  },
});
