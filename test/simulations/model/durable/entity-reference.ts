/** The reference implementation of the scripted entity, in memory and without concurrency. */
import type { RangeOptions } from '@troupe/entity';
import { codeOf, sortedEntries } from '../run.ts';
import { type Command, initialState, KEYS, type Repetition, type Script, type State } from './entity-scripts.ts';
import { nextMiddle, REQUESTED, ROUND } from './part.ts';

export interface Contents {
  readonly state: State;
  readonly items: Map<string, string>;
  /** All events since the last erase. */
  readonly events: string[];
  readonly reminders: Map<string, { readonly dueAt: number; readonly repeats: Repetition }>;
  readonly tasks: Set<string>;
  readonly setAside: { readonly payload: Script; readonly from: string | undefined; readonly code: string }[];
  readonly erasures: number;
}

const blank = (erasures: number): Contents => ({
  ...{ state: initialState(), items: new Map(), events: [] },
  ...{ reminders: new Map(), tasks: new Set(), setAside: [], erasures },
});

export class ReferenceEntities {
  readonly #all = new Map(KEYS.map((key) => [key, blank(0)]));

  of(key: string): Contents {
    return this.#all.get(key) as Contents;
  }

  /** Returns the reply, or the code of the error. */
  ask(key: string, script: Script, now: number): unknown[] | string {
    const draft = structuredClone(this.of(key));
    try {
      const results = script.map((command) => apply(draft, command, now));
      this.#all.set(key, /erase/i.test(script.at(-1)?.kind ?? '') ? blank(draft.erasures + 1) : draft);
      for (const command of script) if (command.kind === 'tell') this.deliver(command.key, command.script, now, key);
      return results;
    } catch (error) {
      return codeOf(error);
    }
  }

  deliver(key: string, payload: Script, now: number, from?: string): void {
    const code = this.ask(key, payload, now);
    if (typeof code === 'string') this.of(key).setAside.push({ payload, from, code });
  }

  fireReminders(now: number): void {
    for (const { reminders, state } of this.#all.values())
      for (const [name, { dueAt, repeats }] of reminders) {
        if (dueAt > now) continue;
        (state.fired[name] ??= []).push(dueAt);
        if (repeats === 'once') reminders.delete(name);
        else reminders.set(name, { dueAt: dueAt + ROUND, repeats });
      }
  }
}

function apply({ state, items, events, reminders, tasks, setAside }: Contents, command: Command, now: number): unknown {
  switch (command.kind) {
    case 'set':
      state.value = command.value;
      return ++state.sets;
    case 'append':
      return void events.push(command.value);
    case 'put':
      return void items.set(command.key, command.value);
    case 'get':
      return items.get(command.key);
    case 'delete':
      return void items.delete(command.key);
    case 'range':
      return selectRange(items, command.range);
    case 'remind':
      return void reminders.set(command.key, {
        dueAt: nextMiddle(now) + command.rounds * ROUND,
        repeats: command.repeats,
      });
    case 'cancelReminder':
      return reminders.delete(command.key);
    case 'background':
      return void tasks.add(command.key);
    case 'cancelBackground':
      return tasks.delete(command.key);
    case 'describe':
      return structuredClone([state, reminders, tasks]);
    case 'hang':
      throw new Error('TROUPE_ENTITY_HANDLER_TIMEOUT');
    default:
      if (command.kind === 'erase' && setAside.length > 0) throw new Error('TROUPE_ENTITY_HAS_SET_ASIDE');
      if (command.kind === 'throw' || (command.kind === 'fragile' && state.value === '')) throw new Error(REQUESTED);
      return undefined;
  }
}

export function selectRange(items: ReadonlyMap<string, string>, range: RangeOptions): [string, string][] {
  const { from = '', after, before = '\uffff', prefix = '', reverse, limit } = range;
  const found = sortedEntries(items).filter(
    ([key]) => key >= from && (after === undefined || key > after) && key < before && key.startsWith(prefix),
  );
  return (reverse ? found.reverse() : found).slice(0, limit);
}
