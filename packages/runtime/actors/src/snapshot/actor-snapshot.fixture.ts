import { CHILD_DEFAULTS } from '../supervision/policy.ts';
import type { ActorSnapshot } from './system-snapshot.ts';

/** Creates an `ActorSnapshot` with defaults for the fields that are not given. */
export const actorSnapshot = (
  given: Pick<ActorSnapshot, 'node' | 'id' | 'definition'> & Partial<ActorSnapshot>,
): ActorSnapshot => ({
  name: undefined,
  parent: undefined,
  argument: undefined,
  state: {},
  hasFailed: false,
  behaviours: [],
  signals: [],
  mailbox: [],
  stash: [],
  timers: [],
  links: [],
  monitors: [],
  offers: [],
  topics: [],
  watches: [],
  policy: CHILD_DEFAULTS,
  overflow: undefined,
  suspended: undefined,
  serving: undefined,
  asks: [],
  core: undefined,
  ...given,
});
