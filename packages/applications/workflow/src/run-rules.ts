/** The rules of a run. They are stored when it begins, so every process continues it alike, whatever its own defaults. */

import type { BareKernel } from '@troupe/actors/host';
import { Defaults } from '@troupe/actors/internal';

export interface RunRules {
  /** How events reach waits. `legacy/lent-events.ts` describes the values other than `ordered`. */
  readonly events: 'ordered' | 'lent' | 'lent-until-seen' | 'kept';
  /** Whether an unread event that was sent with `begin` starts the next run. */
  readonly startsNextRun: boolean;
  readonly longRetries: boolean;
  readonly parkOnError: boolean;
  readonly uniqueChildIds: boolean;
}

/** Returns the rules of the program's defaults. */
export function rulesForNewRun(kernel: BareKernel): RunRules {
  const defaults = kernel.use(Defaults);
  return {
    events: defaults.get('workflowEvents'),
    startsNextRun: defaults.get('unreadEventStartsRun'),
    longRetries: defaults.get('longStepRetries'),
    parkOnError: defaults.get('parkOnError'),
    uniqueChildIds: defaults.get('uniqueChildIds'),
  };
}
