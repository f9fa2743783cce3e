/**
 * Paths into a value, for error messages. A traversal records a key only before it descends into a nested part, and
 * formats the path only when it rejects something.
 */

import { truncate } from '@troupe/protocol';

/** A path step that is not a property key, such as a Set member or a Map key. */
interface PathNote {
  readonly text: string;
}

/** The step from an instance of a registered class to the data that its `encode` function returned. */
export const ENCODED: PathNote = { text: '.<encoded>' };

/** The step to the current entry of a Map or a Set. A traversal updates it, and it is formatted only for an error. */
export class EntryStep {
  part: 'key' | 'value' | 'member' = 'member';
  /** The number of entries before the current one. */
  index = 0;
  key: unknown = undefined;

  get text(): string {
    const { part, key } = this;
    if (part === 'value' && typeof key === 'string') return `.get(${JSON.stringify(shorten(key))})`;
    if (part === 'value' && (typeof key === 'number' || typeof key === 'boolean')) return `.get(${key})`;
    return `.<${part} ${this.index}>`;
  }

  atKey(key: unknown): void {
    this.part = 'key';
    this.key = key;
  }

  atValue(): void {
    this.part = 'value';
  }

  next(): void {
    this.index++;
    // The step outlives the traversal, and must not keep the key alive.
    this.key = undefined;
  }
}

export type PathStep = string | number | PathNote;

const IDENTIFIER = /^[A-Za-z_$][\w$]*$/;
const KEY_SHOWN_MAX = 80;

/** A message shows at most this many characters from each end of a path. */
const PATH_END_SHOWN = 80;

/** Truncates text that came from a user's value, so that an error message stays short. */
export function shorten(text: string): string {
  return truncate(text, KEY_SHOWN_MAX);
}

/** Omits the middle of a long path, for an error message. */
export function shortenPath(path: string): string {
  return path.length > 2 * PATH_END_SHOWN ? `${path.slice(0, PATH_END_SHOWN)}…${path.slice(-PATH_END_SHOWN)}` : path;
}

export function formatPath(root: string, steps: readonly PathStep[]): string {
  return root + steps.map(formatStep).join('');
}

function formatStep(step: PathStep): string {
  if (typeof step === 'number') return `[${step}]`;
  if (typeof step !== 'string') return step.text;
  const key = shorten(step);
  return IDENTIFIER.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
}
