import { asking, counting } from '../limits/ring-pair.ts';
import { realistic, small } from '../messages.ts';
import { askWorkloads } from '../workloads/round-trips.ts';
import type { Subject } from './subject.ts';

/** msgpackr's native string extractor slows decoding from shared memory. */
const environment = { MSGPACKR_NATIVE_ACCELERATION_DISABLED: 'true' };

export const subjects: readonly Subject[] = [
  {
    name: 'limit:msgpackr-ring',
    kind: 'limit',
    note: 'a prototype shared-memory ring buffer that msgpackr encodes into directly, with predefined shapes and no checks',
    environment,
    suites: {
      threads: {
        'counting-small': () => counting('structures', small),
        'counting-realistic': () => counting('structures', realistic),
        ...askWorkloads(() => asking('structures')),
      },
    },
  },
  {
    name: 'limit:msgpackr-ring:tuple',
    kind: 'limit',
    note: 'the msgpackr ring buffer, with specialized code that converts each message to an array and back',
    environment,
    suites: {
      threads: {
        'counting-small': () => counting('tuple', small),
        'counting-realistic': () => counting('tuple', realistic),
      },
    },
  },
];
