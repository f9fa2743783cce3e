/** An infinite stream, and an actor that reads it to answer asks. */
import { defineActor, type Ref } from '@troupe/actors';

interface SourceProtocol {
  numbers(): AsyncIterable<number>;
}

export const Source = defineActor(import.meta, 'source', {
  init: () => ({}),
  on: {
    async *numbers() {
      for (let n = 0; ; n++) yield n;
    },
  },
});

export const Summer = defineActor(import.meta, 'summer', {
  init: (source: Ref<SourceProtocol>) => ({ source }),
  on: {
    async sum({ source }, count: number) {
      let sum = 0;
      for await (const n of source.stream.numbers()) {
        if (n === count) break;
        sum += n;
      }
      return sum;
    },
  },
});
