/** A ping-pong player. */
import { defineActor, type Ref } from 'troupe';

export interface Ball {
  readonly id: number;
  /** The number of hits remaining. */
  readonly left: number;
}

type Opponent = Ref<{ ball(ball: Ball): void }>;

export const Player = defineActor(import.meta, 'Player', {
  init: () => ({ hits: 0, other: undefined as Opponent | undefined }),
  on: {
    meet(state, other: Opponent) {
      state.hits = 0;
      state.other = other;
    },
    ball(state, { id, left }: Ball) {
      state.hits++;
      if (left > 1) state.other?.tell.ball({ id, left: left - 1 });
    },
    hits: (state) => state.hits,
  },
});
