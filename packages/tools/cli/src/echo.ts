/** The actor that `troupe doctor` and `troupe bench` spawn on worker nodes. */

import { defineActor } from '@troupe/actors';

/** Any value that can be sent in a message. */
type Value = object | string | number | bigint | boolean | undefined;

export const Echo = defineActor(import.meta, 'Echo', {
  init: (_?: undefined) => ({ heard: 0 }),
  on: {
    echo: (_state, value: Value) => value,
    hear(state, _value: Value) {
      state.heard++;
    },
    heard: (state) => state.heard,
  },
});
