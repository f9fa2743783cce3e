import { Snowflake } from '@sapphire/snowflake';
import type { Subject } from './subject.ts';
import { making } from './troupe.clocks.ts';

export const subjects: readonly Subject[] = [
  {
    name: '@sapphire/snowflake',
    kind: 'peer',
    note: 'generate() with default options; its 12-bit sequence wraps silently, so ids can repeat within a millisecond',
    suites: {
      clocks: {
        snowflake: () => {
          const ids = new Snowflake(Date.UTC(2020, 0, 1));
          return making(
            () => ids.generate(),
            (id) => id > 0n,
          );
        },
      },
    },
  },
];
