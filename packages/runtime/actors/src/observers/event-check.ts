/** Validates an event that another node reports. */

import { type Check, type Fields, listOf, measure, object, reason, record, text } from '../nodes/control-check.ts';
import { isCount } from '../nodes/wire.ts';
import { isRef } from '../send/ref.ts';

/** The events that a worker node may report to the main node. Node events come only from the main node. */
const EVENTS: ReadonlyMap<unknown, Fields> = new Map([
  ['failed', [['in', text]] as const],
  ['restarted', [['reason', reason]] as const],
  [
    'auto-shutdown',
    [
      ['child', isRef],
      ['reason', reason],
    ] as const,
  ],
  ['revoked', []],
  [
    'slow',
    [
      ['milliseconds', measure],
      ['messages', isCount],
    ] as const,
  ],
  ['deadlock', []],
]);

export const isReportedEvent: Check = (value, from) => {
  if (!object(value, from)) return false;
  const { type } = value as { readonly type?: unknown };
  const fields = EVENTS.get(type);
  const subject: Fields = type === 'deadlock' ? [['path', listOf(text)]] : [['actor', isRef]];
  return fields !== undefined && record([...subject, ...fields])(value, from);
};
