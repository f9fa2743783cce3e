import { spinning } from '../limits/ring-pair.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'limit:spin-ring',
    kind: 'limit',
    note: 'the msgpackr ring buffer with both threads busy-waiting, and no promises',
    environment: { MSGPACKR_NATIVE_ACCELERATION_DISABLED: 'true' },
    suites: {
      threads: {
        'ping-pong': () => spinning('structures', false),
        'ping-pong-latency': () => spinning('structures', true),
      },
    },
  },
];
