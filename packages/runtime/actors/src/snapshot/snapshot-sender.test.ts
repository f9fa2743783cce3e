import { expect, test } from 'vitest';
import { actorError } from '../errors.ts';
import { SnapshotSender } from './snapshot-sender.ts';

test('a snapshot is abandoned entirely if one of its messages cannot be queued', () => {
  const ended: string[] = [];
  const channel = {
    send() {
      throw actorError('TROUPE_NODE_BUSY', 'The backlog is full.');
    },
  };
  const kernel = { isUp: () => true, timers: { after() {} } };
  const outbox = new SnapshotSender(kernel as never, { channel: channel as never, end: (id) => void ended.push(id) });
  for (let one = 0; one < 17; one++) {
    outbox.sendControl(0, { op: 'snapshot-refused', id: `${one}`, why: 'timed out', of: '' });
    outbox.sendControl(0, { op: 'snapshot-refused', id: '0', why: 'timed out', of: '' });
  }
  expect(ended).toEqual(['16']);
});
