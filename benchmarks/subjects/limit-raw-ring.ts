import { counting } from '../limits/ring-pair.ts';
import { small } from '../messages.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'limit:raw-ring',
    kind: 'limit',
    note: 'a prototype shared-memory ring buffer with three integers per 64-byte slot and no encoding',
    suites: { threads: { 'counting-small': () => counting('slot', small) } },
  },
];
