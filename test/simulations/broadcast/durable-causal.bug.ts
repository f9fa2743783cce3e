import { durableCausal } from '@troupe/broadcast';
import { type Bug, bug } from './ledger.bug.ts';

const core = durableCausal();

const forgetful: typeof core = {
  ...core,
  init: (options, durable) => ({ ...core.init(options, durable), isCausal: durable === undefined }),
};

export const bugs: readonly Bug[] = [
  bug('causes-forgotten', 'a restarted member sends its messages without their causes', forgetful),
];
