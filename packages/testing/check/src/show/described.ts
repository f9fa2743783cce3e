/** Formats operations and states with the model's `describe` functions, or as JSON if it has none. */
import { TroupeError } from '@troupe/protocol';
import type { Operation } from '../history/history.ts';
import type { Model } from '../models/model.ts';
import { jsonOrText } from './json.ts';

/** Values in a history can be arbitrarily long, so descriptions are truncated to about this length. */
const TEXT_MAX = 200;

export function described<State, Input, Output>(
  { input, output, outcome }: Operation<Input, Output>,
  model: Model<State, Input, Output>,
): string {
  const text = asked(model, 'describe', () => model.describe?.(input, output));
  const whole = text ?? `${jsonOrText(input)}${output === undefined ? '' : ` → ${jsonOrText(output)}`}`;
  return shortened(outcome === 'info' ? `${whole} (pending)` : whole);
}

export function describedState<State, Input, Output>(state: State, model: Model<State, Input, Output>): string {
  return shortened(asked(model, 'describeState', () => model.describeState?.(state)) ?? jsonOrText(state));
}

/** Returns undefined if the model provides no description. @throws TROUPE_MODEL_FAILED */
function asked({ name }: { readonly name: string }, part: string, ask: () => unknown): string | undefined {
  const failed = (got: string, cause?: unknown) =>
    new TroupeError('TROUPE_MODEL_FAILED', `Expected ${part} of model ${name} to return a string, got ${got}.`, {
      cause,
    });
  let text: unknown;
  try {
    text = ask();
  } catch (cause) {
    throw failed(String(cause), cause);
  }
  if (text === undefined || typeof text === 'string') return text;
  throw failed(text === null ? 'null' : typeof text);
}

/** Truncates a long string in the middle. */
function shortened(text: string): string {
  const half = TEXT_MAX >> 1;
  return text.length <= TEXT_MAX ? text : `${text.slice(0, half)} … ${text.slice(1 - half)}`;
}
