/** The rules of the runs that releases 0.2 and 0.3 began, which stored none, and the child ids of those releases. */

import { hash } from 'node:crypto';
import type { Execution } from '../execution/execution.ts';
import { BYTES_MAX } from '../limits.ts';
import type { RunRules } from '../run-rules.ts';
import type { RunState } from '../run-state.ts';

/** Only release 0.2 began runs without a nonce. */
export const releasedRules = ({ nonce }: RunState): RunRules => ({
  events: nonce === undefined ? 'lent-until-seen' : 'lent',
  startsNextRun: false,
  longRetries: false,
  parkOnError: false,
  uniqueChildIds: false,
});

/** Returns the default id of a child, which parents of different workflows share if they have the same id. */
export function sharedChildId({ surroundings: { id, generation }, marks }: Execution, name: string): string {
  const parent = generation === 0 ? id : `${id}#${generation}`;
  if (Buffer.byteLength(`${parent}/${name}`) <= BYTES_MAX.id) return `${parent}/${name}`;
  marks?.mark();
  return `${hash('sha256', parent, 'base64url')}/${name}`;
}
