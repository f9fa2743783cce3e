/** Validates the options of an ask. Asks are a hot path, so valid options cost only a few comparisons. */

import { mustBeObject, mustHaveOnly } from '../diagnostics/option.ts';
import type { AskOptions } from '../send/ref.ts';

const NAMES: { readonly [K in keyof Required<AskOptions>]: true } = { timeout: true, signal: true };
const KNOWN = Object.keys(NAMES);

/** @throws TROUPE_OPTION_INVALID */
export function checkAskOptions(options: AskOptions): void {
  if (typeof options !== 'object' || options === null) mustBeObject('the options argument of an ask', options);
  for (const name in options) if (name !== 'timeout' && name !== 'signal') mustHaveOnly('an ask', options, KNOWN);
}
