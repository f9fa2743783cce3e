import { defineEntity } from 'troupe/entity';

export const Counter = defineEntity(import.meta, 'Counter', {
  init: () => ({ count: 0 }),
  on: {
    increment: (state) => ++state.count,
    read: (state) => state.count,
  },
});
