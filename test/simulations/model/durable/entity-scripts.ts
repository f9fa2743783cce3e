/** An entity whose handler performs a script, and the generator of such scripts. */
import { defineEntity, type EntityContext, type EntityDefinition, eventLog, type RangeOptions } from '@troupe/entity';
import { codeOf, type Run } from '../run.ts';
import { EVERY_ROUND, nextMiddle, REQUESTED, ROUND } from './part.ts';

export const KEYS: readonly string[] = ['a', 'a/\u00e9\0', 'b:\ud800'];
export const EVENTS_KEPT = 6;
export const TASKS: readonly string[] = ['t', 'u'];
export const ITEM_KEYS: readonly string[] = [
  '',
  'a',
  'a\0',
  'a/1',
  'a/2',
  'a\uffff',
  'b',
  '\u0100',
  '\ud83d\ude00',
  '\ue000',
];
const REMINDERS = ['r', 's', 'flaky'];
const HANDLER_TIMEOUT = 400;

export type Repetition = 'once' | 'period' | 'cron';

export type Command =
  | { readonly kind: 'set' | 'append' | 'emit'; readonly value: string }
  | { readonly kind: 'put'; readonly key: string; readonly value: string }
  | { readonly kind: 'get' | 'delete' | 'cancelReminder' | 'background' | 'cancelBackground'; readonly key: string }
  | { readonly kind: 'range'; readonly range: RangeOptions }
  | { readonly kind: 'remind'; readonly key: string; readonly repeats: Repetition; readonly rounds: number }
  | { readonly kind: 'tell'; readonly key: string; readonly script: Script }
  /** `fragile` throws while the entity's value is empty. */
  | { readonly kind: 'describe' | 'sleep' | 'fragile' | 'throw' | 'hang' | 'erase' | 'forceErase' };

export type Script = readonly Command[];

export interface State {
  value: string;
  /** The number of `set` commands, which shows a script that is applied twice. */
  sets: number;
  /** For each reminder, the scheduled times at which it has fired. */
  readonly fired: Record<string, number[]>;
}

export const initialState = (): State => ({ value: '', sets: 0, fired: {} });

type Context = EntityContext<State, string>;

export const Scripted: EntityDefinition<
  {
    perform(script: Script): Promise<unknown[]>;
    read(script: Script): Promise<unknown[]>;
    relay(keys: readonly string[]): Promise<string>;
    ring(name: string): void;
    emitted(): AsyncGenerator<string>;
    savedItems(): AsyncGenerator<[string, unknown]>;
  },
  string,
  { suffixed(state: State, suffix: string): string }
> = defineEntity(import.meta, 'Scripted', {
  init: initialState,
  idle: 3_000,
  timeout: HANDLER_TIMEOUT,
  eventLog: eventLog<string>({ keep: EVENTS_KEPT }),
  views: { suffixed: (state: State, suffix: string) => state.value + suffix },
  readOnly: ['read'],
  on: {
    perform,
    read: perform,
    /** Asks along a chain of entities for the value of the last one. */
    relay: async (state, [next, ...rest]: readonly string[], ctx): Promise<string> =>
      next === undefined ? state.value : await ctx.entity(Scripted, next).ask.relay(rest).catch(codeOf),
    ring({ fired }, name: string, { reminder }) {
      (fired[name] ??= []).push(reminder?.scheduledAt ?? 0);
      if (name === 'flaky' && reminder?.attempt !== 3) throw new Error(REQUESTED);
    },
    async *emitted(_state, _none: undefined, ctx) {
      yield* ctx.events<string>();
    },
    async *savedItems(_state, _none: undefined, ctx) {
      yield* await ctx.items.range();
    },
  },
});

async function perform(state: State, script: Script, ctx: Context): Promise<unknown[]> {
  const results: unknown[] = [];
  for (const command of script) results.push(await performCommand(state, command, ctx));
  return results;
}

function performCommand(state: State, command: Command, ctx: Context): unknown {
  switch (command.kind) {
    case 'set':
      state.value = command.value;
      return ++state.sets;
    case 'append':
    case 'emit':
      return void ctx[command.kind](command.value);
    case 'put':
      return ctx.items.put(command.key, command.value);
    case 'get':
      return ctx.items.get(command.key);
    case 'delete':
      return ctx.items.delete(command.key);
    case 'range':
      return ctx.items.range(command.range);
    case 'remind': {
      const { key: name, repeats, rounds } = command;
      const when = repeats === 'cron' ? { cron: EVERY_ROUND } : nextMiddle(ctx.now()) + rounds * ROUND - ctx.now();
      return ctx.remind('ring', when, { name, payload: name, ...(repeats === 'period' && { every: ROUND }) });
    }
    case 'cancelReminder':
    case 'cancelBackground':
      return ctx[command.kind](command.key);
    case 'background':
      return ctx.background(command.key, (task) => task.sleep(1_000 * ROUND));
    case 'tell':
      return void ctx.tell(Scripted, command.key).perform(command.script);
    case 'describe': {
      const reminders = ctx.reminders().map(({ name, dueAt, every, cron }) => {
        return [name, { dueAt, repeats: cron ? 'cron' : every ? 'period' : 'once' }] as const;
      });
      return [structuredClone(state), new Map(reminders), new Set(TASKS.filter((name) => ctx.hasBackground(name)))];
    }
    case 'sleep':
    case 'hang':
      return ctx.sleep(command.kind === 'hang' ? HANDLER_TIMEOUT + 50 : 5);
    case 'erase':
    case 'forceErase':
      return ctx.erase({ discardSetAside: command.kind === 'forceErase' });
    default:
      if (command.kind === 'throw' || state.value === '') throw new Error(REQUESTED);
      return undefined;
  }
}

const KINDS = [
  ...(['set', 'set', 'put', 'put', 'put', 'put', 'delete', 'append', 'append', 'emit', 'query', 'query'] as const),
  ...(['remind', 'cancelReminder', 'background', 'cancelBackground', 'tell', 'tell', 'sleep'] as const),
];

/**
 * @param receivers The entities that the script may tell.
 * @param isStored Whether it is a stored message. A restart may precede or follow it, so it starts no background work.
 */
export function newScript(run: Run, receivers: readonly string[], isStored = false): Script {
  const script = run.several(5, () => newCommand(run, receivers, isStored));
  if (!run.oneIn(4, 'special ending')) return script;
  const kind = run.pick('ending', ['fragile', 'fragile', 'throw', 'erase', 'forceErase', 'hang']);
  return [...script, { kind: isStored && kind === 'hang' ? 'throw' : kind }];
}

function newCommand(run: Run, receivers: readonly string[], isStored: boolean): Command {
  const kind = run.pick('command', KINDS);
  const value = `${run.nextId()}`.padEnd(run.pick('length', [0, 0, 0, 200, 3_000]), '.');
  switch (kind) {
    case 'set':
      return { kind, value: run.oneIn(3, 'empty') ? '' : value };
    case 'append':
    case 'emit':
      return { kind, value };
    case 'put':
    case 'delete':
      return { kind, key: run.pick('item', ITEM_KEYS), value };
    case 'remind':
    case 'cancelReminder': {
      const repeats = run.pick('repetition', ['once', 'period', 'cron']);
      return {
        kind,
        key: run.pick('reminder', REMINDERS),
        repeats,
        rounds: repeats === 'cron' ? 0 : run.choose('rounds', 2),
      };
    }
    case 'background':
    case 'cancelBackground':
      return { kind: isStored ? 'cancelBackground' : kind, key: run.pick('task', TASKS) };
    case 'tell':
      if (receivers.length === 0) return newQuery(run);
      return { kind, key: run.pick('receiver', receivers), script: newScript(run, [], true) };
    default:
      return kind === 'query' ? newQuery(run) : { kind };
  }
}

export function newQuery(run: Run): Command {
  const kind = run.pick('query', ['get', 'range', 'range', 'describe']);
  return kind === 'range' ? { kind, range: newRange(run) } : { kind, key: run.pick('item', ITEM_KEYS) };
}

export function newRange(run: Run): RangeOptions {
  const bound = (): string | undefined => (run.oneIn(4, 'bound') ? run.pick('item', ITEM_KEYS) : undefined);
  const bounds = { from: bound(), after: bound(), before: bound(), prefix: bound() };
  return { ...bounds, reverse: run.oneIn(2, 'reverse'), limit: run.pick('limit', [undefined, 1, 3]) };
}
