import type { Message } from '../messages.ts';
import { codecSuite } from '../workloads/codecs.ts';
import { serializedValues } from '../workloads/saved-values.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'JSON',
    kind: 'peer',
    note: 'JSON.stringify and JSON.parse, with a conversion to bytes only in the snapshot suite',
    suites: {
      codec: codecSuite(() => ({
        encode: (message) => JSON.stringify(message),
        decode: (text) => JSON.parse(text) as Message,
      })),
      snapshot: serializedValues(
        (all) => Buffer.from(JSON.stringify(all)),
        (bytes) => JSON.parse(new TextDecoder().decode(bytes)),
      ),
    },
  },
];
