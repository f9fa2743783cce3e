import { copyValue } from '@troupe/protocol/internal';
import { treeCopy } from './tree-copy.ts';

/**
 * Returns a deep copy of a query's answer, which a command could otherwise change before it is sent. Values that are not
 * data, such as actor refs and functions, are left for the sender to handle.
 */
export function answerCopy(answer: unknown): unknown {
  if (typeof answer !== 'object') return answer;
  const tree = treeCopy(answer);
  return typeof tree === 'object' ? tree.copy : copyValue(answer);
}
