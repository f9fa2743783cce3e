import { expect, test } from 'vitest';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel.ts';
import { Outbox } from './outbox.ts';

test('a snapshot is abandoned entirely if one of its messages cannot be queued', () => {
  const ended: string[] = [];
  const busy = {
    isUp: () => true,
    departures: {
      control() {
        throw actorError('TROUPE_NODE_BUSY', 'no room');
      },
    },
    timers: { after() {} },
    snapshots: { end: (id: string) => ended.push(id) },
  };
  const outbox = new Outbox(busy as unknown as Kernel);
  for (let one = 0; one < 17; one++) {
    outbox.say(0, { op: 'snapshot-refused', id: `${one}`, why: 'timed out', of: '' });
    outbox.say(0, { op: 'snapshot-refused', id: '0', why: 'timed out', of: '' });
  }
  expect(ended).toEqual(['16']);
});
