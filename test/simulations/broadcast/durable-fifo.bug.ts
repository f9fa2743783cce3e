import { durableFifo } from '@troupe/broadcast';
import { mutate } from '@troupe/protocol/testing';
import { type Bug, bug, withoutSync } from './ledger.bug.ts';

const core = durableFifo();

export const bugs: readonly Bug[] = [
  bug('deliver-before-sync', 'a message is delivered and sent before it is durable', withoutSync(core), {
    // A failed write would crash this core before a property could see the bug.
    disks: {},
  }),
  bug(
    'ack-before-sync',
    'a member reports messages as stored when it has only received them',
    mutate(core, {
      out: (out) => ({
        send: (to, message) =>
          out.send(to, message.kind === 'echo' ? { ...message, stored: message.received } : message),
      }),
    }),
  ),
  bug(
    'no-relay',
    'only the origin of a message retransmits it',
    mutate(core, {
      out: (out, { self }) => ({
        send(to, message) {
          if (message.kind !== 'entries') return out.send(to, message);
          out.send(to, { ...message, entries: message.entries.filter(({ origin }) => origin === self) });
        },
      }),
    }),
  ),
  bug(
    'no-compaction',
    'checkpoints are ignored',
    mutate(core, {
      event: (event) => (event.kind === 'request' && event.request.kind === 'checkpoint' ? undefined : event),
    }),
  ),
];
