import { defineActor } from 'troupe';

export const Ticker = defineActor(import.meta, 'Ticker', {
  init: () => ({}),
  on: {
    start: () => void setInterval(() => console.log('tick'), 100),
    throwLater: () =>
      void setTimeout(() => {
        throw new Error('late');
      }, 250),
  },
});
