/**
 * Paths into a value, for error messages. A traversal records a key only before it descends into a nested part, and
 * formats the path only when it rejects something.
 */

/** A path step that is not a property key, such as a Set member or a Map key. */
export class PathNote {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export type PathStep = string | number | PathNote;

const IDENTIFIER = /^[A-Za-z_$][\w$]*$/;
const KEY_SHOWN_MAX = 80;

export function formatPath(root: string, steps: readonly PathStep[]): string {
  let text = root;
  for (const step of steps) {
    if (typeof step === 'number') text += `[${step}]`;
    else if (typeof step !== 'string') text += step.text;
    else if (IDENTIFIER.test(step)) text += `.${step}`;
    else text += `[${JSON.stringify(step.slice(0, KEY_SHOWN_MAX))}]`;
  }
  return text;
}

/** Returns the path step for a Map entry's value. */
export function entryNote(key: unknown, index: number): PathNote {
  if (typeof key === 'string') return new PathNote(`.get(${JSON.stringify(key.slice(0, KEY_SHOWN_MAX))})`);
  if (typeof key === 'number' || typeof key === 'boolean') return new PathNote(`.get(${key})`);
  return new PathNote(`.<value ${index}>`);
}
