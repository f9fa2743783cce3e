/**
 * Compare-and-set with the value `[from, to]`, shared by the register and key-value models. The output `false` means
 * that the current value was not `from`. Any other known output means that the value was set to `to`.
 */
import { equals } from './call.ts';
import { ILLEGAL } from './model.ts';

export function compareAndSet(state: unknown, value: unknown, output: unknown): unknown {
  const [from, to] = value as [unknown, unknown];
  const matches = equals(from, state);
  if (output === false) return matches ? ILLEGAL : state;
  if (matches) return to;
  return output === undefined ? state : ILLEGAL;
}

/** Validates a cas, as `Model.expects` does. An output such as 'timeout' must not be mistaken for success. */
export function expectsOfCas(value: unknown, output: unknown): string | undefined {
  if (!Array.isArray(value) || value.length !== 2) return 'a cas to have [from, to] for its value';
  const isKnown = output === undefined || output === null || typeof output === 'boolean' || equals(output, value);
  return isKnown ? undefined : 'the output of a cas to be true, false, null or its [from, to]';
}
