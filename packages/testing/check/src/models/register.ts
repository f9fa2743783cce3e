import type { Call } from '../history/history.ts';
import { toJson } from '../show/json.ts';
import { describeCall, equals, keyOf } from './call.ts';
import { compareAndSet, expectsOfCas } from './cas.ts';
import { ILLEGAL, type Model } from './model.ts';

/** Options for `register` and `casRegister`. */
export interface RegisterOptions {
  /** The value before the first write. @default null */
  readonly initial?: unknown;
}

/** The model returned by `register` and `casRegister`. */
export type RegisterModel = Model<unknown, Call, unknown>;

/** Creates a model of a register. `read` returns the value and `write` sets it. Each `key` is a separate register. */
export function register({ initial = null }: RegisterOptions = {}): RegisterModel {
  return make('register', initial, false);
}

/**
 * Creates a model of a register with `read`, `write` and `cas`. A `cas` takes `[from, to]` and returns `false` if the
 * value was not `from`.
 */
export function casRegister({ initial = null }: RegisterOptions = {}): RegisterModel {
  return make('cas-register', initial, true);
}

function make(name: string, initial: unknown, cas: boolean): RegisterModel {
  const known = cas ? 'f to be read, write or cas' : 'f to be read or write';
  return {
    name,
    init: () => initial,
    step,
    partition: keyOf,
    isReadOnly: ({ f }, output) => f === 'read' || (f === 'cas' && output === false),
    expects: ({ f, value }, output) => {
      if (f === 'cas' && cas) return expectsOfCas(value, output);
      // Treating a missing value as null would hide a misspelled field and make every later read look wrong.
      if (f === 'write' && value === undefined) return 'a write to have a value';
      return f === 'read' || f === 'write' ? undefined : known;
    },
    describe: describeCall,
    describeState: toJson,
  };
}

function step(state: unknown, { f, value }: Call, output: unknown): unknown {
  if (f === 'read') return output === undefined || equals(output, state) ? state : ILLEGAL;
  if (f === 'write') return value;
  return compareAndSet(state, value, output);
}
