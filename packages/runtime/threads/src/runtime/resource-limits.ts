/**
 * Validates a thread's resource limits before it starts, because limits that V8 cannot start with abort the whole
 * process.
 */

import type { ResourceLimits } from 'node:worker_threads';
import { optionInvalid } from '@troupe/actors';

/**
 * The minimum limits, with a safety margin. The process aborts with less than about 3 MB of heap or 0.2 MB of stack.
 * The stack must also be deep enough to decode any valid value. Otherwise the receiver would reject the value, and
 * later values with the same shapes too.
 */
const LEAST: Readonly<Record<keyof ResourceLimits, number>> = {
  maxOldGenerationSizeMb: 16,
  maxYoungGenerationSizeMb: 1,
  codeRangeSizeMb: 1,
  stackSizeMb: 1,
};
/** The maximum for any limit. The process aborts if the stack size in bytes overflows 64 bits. */
const MOST = 2 ** 20;
/**
 * The default young generation size when the old generation is limited. Node.js grants a thread that reaches its limit
 * 16 MB more to shut down in, and one collection can promote a third of the young generation. With V8's default of 192
 * MB that exceeds the 16 MB, and V8 aborts the whole process.
 */
const YOUNG_DEFAULT = 48;

/**
 * @param option names the option in an error
 * @throws TROUPE_OPTION_INVALID
 */
export function checkedLimits(option: string, limits: unknown): ResourceLimits {
  if (limits === undefined) return {};
  if (typeof limits !== 'object' || limits === null || Array.isArray(limits))
    throw optionInvalid(option, `an object with any of ${Object.keys(LEAST).join(', ')}`, limits);
  for (const [name, value] of Object.entries(limits)) {
    if (!Object.hasOwn(LEAST, name))
      throw optionInvalid(option, `an object whose keys are among ${Object.keys(LEAST).join(', ')}`, name);
    const least = LEAST[name as keyof ResourceLimits];
    if (value !== undefined && !(typeof value === 'number' && value >= least && value <= MOST))
      throw optionInvalid(option, `an object whose ${name} is a number from ${least} to ${MOST}`, value);
  }
  const { maxOldGenerationSizeMb, maxYoungGenerationSizeMb = YOUNG_DEFAULT } = limits as ResourceLimits;
  return maxOldGenerationSizeMb === undefined ? limits : { ...limits, maxYoungGenerationSizeMb };
}
