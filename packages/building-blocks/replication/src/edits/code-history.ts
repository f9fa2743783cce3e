/** Remembers which code was deployed while each part of a member's log was written. */
import { isEdited } from '../fingerprint/fingerprints.ts';
import { type Code, editedKeys } from './program-code.ts';

/** The code of the entries up to an index. */
export type Period = readonly [upTo: number, code: Code];

export class CodeHistory {
  readonly #code: Code;
  /** It is empty unless some entries belong to other code. */
  #past: readonly Period[];

  /** @param lastAtStart the last index of the log when the current code started */
  constructor(stored: readonly Period[], code: Code, lastAtStart: number) {
    const periods = stored
      .map(([upTo, other]): Period => [Math.min(upTo, lastAtStart), other])
      .filter(([upTo], at, all) => upTo > (all[at - 1]?.[0] ?? 0));
    this.#code = code;
    this.#past = periods.some(([, other]) => editedKeys(code, other).length > 0) ? periods : [];
  }

  /** The last index that may belong to other code, or 0. */
  get oldUpTo(): number {
    return this.#past.at(-1)?.[0] ?? 0;
  }

  /** The form to store. */
  get periods(): Period[] {
    return [...this.#past, [Number.MAX_SAFE_INTEGER, this.#code]];
  }

  /** Returns the code of an entry, if a part of it has been edited since. */
  editOf(index: number, key: string): Code | undefined {
    const [, code] = this.#past.find(([upTo]) => index <= upTo) ?? [];
    return isEdited(code?.[key], this.#code[key]) ? code : undefined;
  }

  /** Call it if a peer's log from before the edit is longer. This member will receive the rest. */
  extendTo(index: number): void {
    const last = this.#past.at(-1);
    if (last !== undefined && index > last[0]) this.#past = this.#past.with(-1, [index, last[1]]);
  }

  /** Once the old entries have passed their checks, they count as entries of the current code. */
  reach(index: number): void {
    if (index > this.oldUpTo) this.#past = [];
  }
}
