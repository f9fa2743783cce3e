/**
 * Paths into a value, for error messages. A traversal records a key only before it descends into a nested part, and
 * formats the path only when it rejects something.
 */

import { truncate } from '@troupe/protocol';

/** A path step that is not a property key, such as a Set member or a Map key. */
export class PathNote {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** The step from an instance of a registered class to the data that its `encode` function returned. */
export const ENCODED: PathNote = new PathNote('.<encoded>');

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

/** Returns the path step for a Map entry's value. */
export function entryNote(key: unknown, index: number): PathNote {
  if (typeof key === 'string') return new PathNote(`.get(${JSON.stringify(shorten(key))})`);
  if (typeof key === 'number' || typeof key === 'boolean') return new PathNote(`.get(${key})`);
  return new PathNote(`.<value ${index}>`);
}
