import { durableTotalOrder } from '@troupe/broadcast';
import { mutate } from '@troupe/protocol/testing';
import { type Bug, bug } from './ledger.bug.ts';

const core = durableTotalOrder();

const forgetful: typeof core = {
  ...mutate(core, { after: (_, state) => void Object.assign(state, { nonce: 0 }) }),
  init: (options, durable) => ({ ...core.init(options, durable), incarnation: 1 }),
};

export const bugs: readonly Bug[] = [
  bug('incarnation-reused', 'a restarted member reuses the numbers of its messages', forgetful),
  bug(
    'sessions-forgotten',
    'a restart loses the sessions in the log snapshot',
    mutate(core, { after: (event, state) => event.kind === 'start' && state.sessions.clear() }),
  ),
  bug(
    'no-resubmission',
    'a lost batch is submitted again only to a new leader',
    mutate(core, {
      event: (event, { isSubmitted }) =>
        event.kind === 'timeout' && event.timer === 'resubmit' && isSubmitted ? undefined : event,
    }),
  ),
];
