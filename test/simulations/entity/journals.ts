/** The clients of the journals, and the properties of calls, collections and reminders. */
import { defineModel, ILLEGAL } from '@troupe/check';
import type { ProcessProperties } from '@troupe/sim';
import { explained } from '@troupe/sim/history';
import type { Application } from './application.ts';
import { answerOf, attempt, type Result, repeat, resultOf, type World } from './calls.ts';
import { type Append, IDS_KEPT, Journal } from './definitions.ts';
import type { JournalCall, Run } from './run.ts';

/** A store that escapes keys carelessly would confuse the first two. */
const ERASED = 'erased';
const KEYS = ['user:1', 'user_1', ERASED];
const SLEEP_MAX = 30;
const REMIND_MAX = 1_500;

export const JOURNAL_CONDITIONS = ['a reminder fires', 'an item is deleted', 'a collection is erased'] as const;

/** Performs one random operation on a journal, and records it. */
export async function useJournal(world: World): Promise<void> {
  const key = world.pick('journal', KEYS);
  const operation = world.pick('operation', [
    'append',
    'repeated append',
    'read',
    'append between reads',
    key === ERASED ? 'erase' : 'pair',
  ]);
  const requestId = `request-${++world.observed.lastId}`;
  if (operation === 'pair') return await appendPair(world, key);
  if (operation === 'read') return await read(world, key);
  if (operation === 'erase')
    return await record(world, { f: 'erase', key }, async () => {
      await answerOf(world, 'erase', ({ system }) => system.entity(Journal, key).ask.erase(undefined, { requestId }));
      world.observed.reached.add('a collection is erased');
      return { type: 'ok', value: [] };
    });
  const append = newAppend(world, key);
  const [send, options] = operation === 'repeated append' ? [repeat, { requestId }] : [attempt, {}];
  // The first read leaves the journal in the memory of a process that may not see the append.
  if (operation === 'append between reads') await read(world, key);
  await record(world, { f: 'append', key, id: append.id }, () =>
    send(world, `append ${append.id} to ${key}`, (application) => appendIn(application, world, key, append, options)),
  );
  if (operation === 'append between reads') await read(world, key);
}

function read(world: World, key: string): Promise<void> {
  const peek = ({ system }: Application) => system.entity(Journal, key).ask.peek();
  return record(world, { f: 'read', key }, () => attempt(world, `read ${key}`, peek));
}

/** Sends two appends from one thread, without waiting for the first. */
async function appendPair(world: World, key: string): Promise<void> {
  const [first, second] = [newAppend(world, key), newAppend(world, key)];
  world.observed.pairs.push([first.id, second.id]);
  const both = attempt(world, `append ${first.id} and ${second.id} to ${key}`, (application) =>
    Promise.all([first, second].map((append) => resultOf(world, appendIn(application, world, key, append, {})))),
  );
  const outcomeOf = (index: number) =>
    both.then((all) => (all.type === 'ok' ? (all.value[index] as Result<string[]>) : all));
  await Promise.all(
    [first, second].map(({ id }, index) => record(world, { f: 'append', key, id }, () => outcomeOf(index))),
  );
}

function newAppend(world: World, key: string): Append {
  const { observed } = world;
  const id = `<${++observed.lastId}>`;
  const sometimes = (label: string, max: number): number =>
    world.choose(label, 3) === 1 ? 1 + world.choose(`${label} ticks`, max) : 0;
  const [sleep, remind] = [sometimes('sleep', SLEEP_MAX), sometimes('remind', REMIND_MAX)];
  if (key !== ERASED) observed.lasting.add(id);
  if (remind > 0) observed.reminding.add(id);
  return { id, sleep, remind, fails: world.choose('throws', 8) === 1 };
}

async function appendIn(
  { system, witness }: Application,
  { observed }: World,
  key: string,
  append: Append,
  options: { readonly requestId?: string },
): Promise<string[]> {
  try {
    return await system.entity(Journal, key).ask.append({ ...append, witness }, options);
  } finally {
    for (const id of await witness.ask.take().catch(() => [])) observed.reported.add(id);
  }
}

async function record(world: World, call: JournalCall, perform: () => Promise<Result<string[]>>): Promise<void> {
  const { history } = world.observed;
  const caller = ++world.observed.lastId;
  history.invoke(caller, call);
  const result = await perform();
  if (result.type !== 'ok') return void history[result.type](caller);
  history.ok(caller, result.value);
  world.completed();
}

/** Reads the journals at the end of the run. */
export async function readJournals(world: World): Promise<void> {
  const { observed } = world;
  const journals: Run['journals'][number][] = [];
  for (const key of KEYS)
    await record(world, { f: 'read', key }, async () => {
      const journal = await answerOf(world, `read ${key}`, ({ system }) => system.entity(Journal, key).ask.read());
      journals.push(journal);
      if (journal.reminded.length > 0) observed.reached.add('a reminder fires');
      if (journal.appended.length > IDS_KEPT) observed.reached.add('an item is deleted');
      return { type: 'ok', value: journal.ids };
    });
  observed.journals = journals;
}

const model = defineModel<string, JournalCall, readonly string[]>({
  name: 'journal',
  init: () => '',
  partition: ({ key }) => key,
  isReadOnly: ({ f }) => f === 'read',
  step(ids, call, output) {
    const kept = call.f === 'erase' ? '' : ids;
    const next = call.f === 'append' ? `${[...kept.split(',').filter(Boolean), call.id].slice(-IDS_KEPT)}` : kept;
    return output === undefined || `${output}` === next ? next : ILLEGAL;
  },
});

function everyJournal({ journals }: Run, holds: (journal: Run['journals'][number]) => boolean): true | string {
  const index = journals.findIndex((journal) => !holds(journal));
  return index < 0 || `${KEYS[index]} is ${JSON.stringify(journals[index])}`;
}

export const firedReminders = ({ observed }: { readonly observed: Run }): true | string =>
  everyJournal(
    observed,
    ({ appended, reminded }) =>
      `${reminded.toSorted()}` === `${appended.filter((id) => observed.reminding.has(id)).sort()}`,
  );

export const JOURNAL_PROPERTIES: ProcessProperties<Run> = {
  'the history of every key is linearizable': ({ observed }) => explained(observed.history.history(), model),
  'a collection commits with its state': ({ observed }) =>
    everyJournal(observed, ({ ids, appended }) => `${ids}` === `${appended.slice(-IDS_KEPT)}`),
  'a tell leaves only after its change is saved': ({ observed: { reported, lasting, journals } }) => {
    const saved = new Set(journals.flatMap(({ appended }) => appended));
    const early = [...reported].find((id) => lasting.has(id) && !saved.has(id));
    return early === undefined || `${early} was reported, but not saved`;
  },
  'calls take effect in the order in which they were sent': ({ observed }) =>
    everyJournal(observed, ({ appended }) =>
      observed.pairs.every(
        ([first, second]) => !appended.includes(second) || appended.indexOf(first) < appended.indexOf(second),
      ),
    ),
  'every saved reminder fires exactly once': firedReminders,
};
