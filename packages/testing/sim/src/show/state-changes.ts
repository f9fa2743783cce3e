/** Computes which fields of a node's state each event changed. */
import type { StateField, TracedEvent } from '../trace.ts';

export interface StateChange {
  readonly name: string;
  /** `before` is `undefined` for a new field, and `after` for a removed one. */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

export interface StateStep {
  readonly changes: readonly StateChange[];
  /** The state after the event. */
  readonly state: readonly StateField[];
}

/** Compares each event's state with the node's previous state. Pass events in order. */
export class StateHistory {
  readonly #latest = new Map<string, readonly StateField[]>();

  /** In a node's first known state, every field counts as new. */
  take(event: TracedEvent): StateStep {
    if (event.node === undefined) return { changes: [], state: [] };
    const before = this.#latest.get(event.node) ?? [];
    const state = fieldsAfter(event);
    if (state === undefined) return { changes: [], state: before };
    this.#latest.set(event.node, state);
    return { changes: changesBetween(before, state), state };
  }
}

function fieldsAfter({ fields, state }: TracedEvent): readonly StateField[] | undefined {
  return fields ?? (state === undefined ? undefined : [{ name: '', text: state }]);
}

export function changesBetween(before: readonly StateField[], after: readonly StateField[]): StateChange[] {
  const old = new Map(before.map(({ name, text }) => [name, text]));
  const changes: StateChange[] = [];
  for (const { name, text } of after) {
    const was = old.get(name);
    old.delete(name);
    if (was !== text) changes.push({ name, before: was, after: text });
  }
  for (const [name, text] of old) if (!hasParts(name, after)) changes.push({ name, before: text, after: undefined });
  return changes;
}

/**
 * An empty map is one field, but a non-empty map is split into entries. Adding the first entry must not count as
 * removal.
 */
function hasParts(whole: string, fields: readonly StateField[]): boolean {
  return fields.some(({ name }) => whole === '' || name.startsWith(`${whole}.`));
}
