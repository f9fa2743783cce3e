/** Entities on a Raft store: counters with request ids, collections, reminders, reliable messages, streams and passivation. */

import { type Call, defineModel, ILLEGAL } from '@troupe/check';
import * as entity from '@troupe/entity';
import { isTroupeError } from '@troupe/protocol';
import { backup, changeMembers } from '../administration.ts';
import { CallHistory } from '../call-history.ts';
import { onlineBackupOperations } from '../online-backup.ts';
import { keyFor, valueFor } from '../values.ts';
import { type Caller, type Client, defineWorkload, type Result, THREE } from '../workload.ts';
import { Counter, Journal, Register, Sender, TICKED, Ticker } from './entity-definitions.ts';

const ATTEMPTS = 3;
const TICK_GAP = 20;
/** Keys are users' text: with the separators and quotes of stored ids, and with a surrogate that UTF-8 cannot encode. */
const JOURNALS = ['x', '"y/\udc00'];
const SENDERS = ['s0', '', 's/\ud800'];
const EVENTS_PER_CALL = 3;

const NOTE_CALLS = ['remind', 'remind', 'tell', 'tell', 'tell', 'send'] as const;

const ENTITIES = [Counter, Journal, Register, Sender, Ticker];
type EntityCaller = Caller<entity.Entities>;

const operations = {
  backup,
  ...onlineBackupOperations(backup, {
    write: ({ owner, options }, key, value) => owner.entity(Register, key).ask.write(value, options),
    read: ({ owner, options }, key) => owner.entity(Register, key).ask.read(undefined, options),
  }),
  changeMembers,
  tick: ({ owner, options }: EntityCaller, _: null) => owner.entity(Ticker, 'ticker').ask.tick(undefined, options),
  ticked: ({ owner, options }: EntityCaller, key: string) => owner.entity(Register, key).ask.read(undefined, options),
  add: ({ owner, options, settings }: EntityCaller, [key, id]: [string, number]) =>
    owner
      .entity(Counter, key)
      .ask.add({ value: valueFor(id, settings), delay: id % 5 === 0 ? 20 : 0 }, { ...options, requestId: `add-${id}` }),
  addAndThrow: ({ owner, options }: EntityCaller, key: string) =>
    owner
      .entity(Counter, key)
      .ask.addAndThrow(undefined, options)
      .catch((error) => (error.name === 'RangeError' ? null : Promise.reject(error))),
  get: ({ owner, options }: EntityCaller, key: string) => owner.entity(Counter, key).ask.get(undefined, options),
  peek: ({ owner, options }: EntityCaller, key: string) => owner.entity(Counter, key).ask.peek(undefined, options),
  async stream({ owner, options: { signal } }: EntityCaller, key: string) {
    const counts: number[] = [];
    try {
      for await (const count of owner.entity(Counter, key).stream.counts(undefined, { signal }))
        if (counts.push(count) === 2) break;
    } catch (error) {
      // A stream ends when its entity moves, even in a planned restart.
      if (error !== signal.reason && !isTroupeError(error, 'TROUPE_ENTITY_MOVED')) throw error;
    }
    return counts;
  },
  remind: ({ owner, options }: EntityCaller, [key, id]: [string, number]) =>
    owner.entity(Journal, key).ask.remind(id, options),
  tell: ({ owner, options }: EntityCaller, [key, id]: [string, number]) =>
    owner.entity(Sender, SENDERS[id % SENDERS.length] as string).ask.pay({ key, id }, options),
  send: ({ owner, options }: EntityCaller, [key, id]: [string, number]) =>
    owner.entity(Journal, key).send.note(id, options),
  paid: ({ owner, options }: EntityCaller, key: string) => owner.entity(Sender, key).ask.paid(undefined, options),
  journal: ({ owner, options }: EntityCaller, key: string) => owner.entity(Journal, key).ask.read(undefined, options),
  /** Returns the next few events, or as many as arrive in time. */
  async follow(
    { owner, options: { signal } }: EntityCaller,
    [key, after, live]: [string, string | undefined, boolean],
  ) {
    const events: entity.SavedEvent<number>[] = [];
    try {
      for await (const event of entity.followEvents(owner.entity(Journal, key), { after, live, signal }))
        if (events.push(event) === EVENTS_PER_CALL && live) break;
    } catch (error) {
      if (error !== signal.reason) throw error;
    }
    return events;
  },
  async view({ owner, options: { signal } }: EntityCaller, key: string) {
    try {
      for await (const count of entity.followView(owner.entity(Journal, key), 'count', { signal })) return count;
    } catch (error) {
      if (error !== signal.reason) throw error;
    }
    return 0;
  },
  async keys({ handle, options }: EntityCaller, _: null) {
    const keys: string[] = [];
    for await (const key of handle.keys(Counter, options)) keys.push(key);
    return keys;
  },
  status: async ({ handle, options }: EntityCaller, _: null) => (await handle.status(options)).size,
};

class EntityHistory extends CallHistory {
  readonly notes: { key: string; id: number; by: (typeof NOTE_CALLS)[number]; type: Result<unknown>['type'] }[] = [];
  readonly streams: { key: string; counts: readonly number[] }[] = [];
  /** The events of each journal that one reader has followed, in many calls and processes. */
  readonly followed = JOURNALS.map((): entity.SavedEvent<number>[] => []);
  readonly viewed = JOURNALS.map(() => 0);
  readonly finalCounts = new Map<string, number>();
  /** The amounts that each sender has paid, in order, and the journals, at the end of the run. */
  readonly paid: (readonly number[])[] = [];
  readonly journals: { count: number; balance: number; ids: readonly number[] }[] = [];
}

/** Repeats a call with the same request id. It had no effect only if no attempt may have had one. */
async function addOnce(client: Client<typeof operations>, key: string, id: number): Promise<Result<number>> {
  let unknown: Result<number> | undefined;
  for (let attempt = 1; ; attempt++) {
    const result = await client.call('add', [key, id]);
    if (result.type === 'ok' && unknown !== undefined) client.reach('a call is retried with its request id');
    if (result.type === 'ok') return result;
    if (result.type === 'info') unknown = result;
    if (attempt === ATTEMPTS) return unknown ?? result;
  }
}

/** Continues at the cursor of the last event, and returns the number of events so far. */
async function follow(client: Client<typeof operations>, history: EntityHistory, journal: number, live: boolean) {
  const events = history.followed[journal] as entity.SavedEvent<number>[];
  const result = await client.call('follow', [JOURNALS[journal] as string, events.at(-1)?.cursor, live]);
  if (result.type === 'ok') events.push(...result.value);
  return events.length;
}

/** Random faults rarely hit a receiver while one sender has both saved and unsaved tells in flight to it. */
async function crashDuringTells(client: Client<typeof operations>): Promise<void> {
  await client.until('tick', null);
  let end = Infinity;
  const tick = async (): Promise<void> => {
    for (; client.now < end; await client.sleep(TICK_GAP)) void client.call('tick', null);
  };
  const crash = async (): Promise<void> => {
    await client.sleep(5 * TICK_GAP + client.choose('time of the crash', TICK_GAP));
    await client.crash();
    end = client.now + 5 * TICK_GAP;
  };
  await Promise.all([tick(), crash()]);
  const sent = await client.until('tick', null);
  for (const key of TICKED) await client.until('ticked', key, (received) => received >= sent);
}

const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, each) => sum + each, 0);

const counter = defineModel<number, Call, unknown>({
  name: 'counter',
  init: () => 0,
  step(count, { f }, output) {
    const next = f === 'add' ? count + 1 : count;
    return output === undefined || output === next ? next : ILLEGAL;
  },
  partition: ({ key }) => key ?? '',
  isReadOnly: ({ f }) => f !== 'add',
});

export const entityWorkload = defineWorkload({
  name: 'entity',
  processes: THREE,
  hasAnySize: true,
  probe: ['get', 'probe'],
  canJoin: true,
  canBeLocal: true,
  start: (system, { node: _node, ...placement }) => entity.start(system, { entities: ENTITIES, ...placement }),
  attach: (ctx) => entity.attach(ctx, { entities: ENTITIES }),
  operations,
  history: () => new EntityHistory(),
  async operate(client, history) {
    const id = client.nextId();
    const key = keyFor(id, client.choose('key', 3));
    const choice = client.choose('operation', 24);
    if (client.id === 0 && choice < 4) {
      const journal = choice % JOURNALS.length;
      if (choice < 3) return await follow(client, history, journal, true);
      const result = await client.call('view', JOURNALS[journal] as string);
      return (
        result.type === 'ok' && (history.viewed[journal] = Math.max(history.viewed[journal] as number, result.value))
      );
    }
    if (choice < 9) return history.add(client.id, { f: 'add', key }, () => addOnce(client, key, id));
    if (choice < 15) {
      // An earlier key has probably been passivated.
      const read = choice === 14 ? keyFor(client.choose('earlier', id), 0) : key;
      return history.add(client.id, { f: 'get', key: read }, () => client.call(choice < 12 ? 'peek' : 'get', read));
    }
    if (choice < 21) {
      const note = { key: client.pick('journal', JOURNALS), id, by: client.pick('note by', NOTE_CALLS) };
      return history.notes.push({ ...note, type: (await client.call(note.by, [note.key, id])).type });
    }
    if (choice === 21) return client.call('addAndThrow', key);
    if (choice === 22) return client.call(client.pick('inspection', ['status', 'keys']), null);
    history.keys.add(key);
    const result = await client.call('stream', key);
    if (result.type !== 'ok') return;
    if (result.value.length > 1) client.reach('a stream reports a change');
    return history.streams.push({ key, counts: result.value });
  },
  async finish(client, history) {
    for (const key of history.keys)
      await history.addFinal(client.id, { f: 'get', key }, async () => {
        history.finalCounts.set(key, await client.until('get', key));
        return history.finalCounts.get(key);
      });
    const saved = [...history.finalCounts].flatMap(([key, count]) => (count > 0 ? [key] : []));
    await client.until('keys', null, (keys) => saved.every((key) => keys.includes(key)));
    if (client.choose('crash during tells', 3) > 0) await crashDuringTells(client);
    for (const key of SENDERS) history.paid.push(await client.until('paid', key));
    // A payment whose outcome was unknown must arrive too, if its sender has saved it.
    const paid = history.paid.flat();
    const due = history.notes.filter(({ id, type }) => type === 'ok' || paid.includes(id));
    for (const key of JOURNALS) {
      const isComplete = ({ ids }: { ids: readonly number[] }) =>
        due.every((note) => note.key !== key || ids.includes(note.id));
      history.journals.push(await client.until('journal', key, isComplete));
    }
    for (const [journal, { count }] of history.journals.entries())
      while ((await follow(client, history, journal, false)) < count) await client.sleep(TICK_GAP);
    if (due.some(({ by }) => by === 'remind')) client.reach('a reminder fires');
    if (paid.length > 0) client.reach('a transfer arrives');
  },
  promises: {
    'calls with request ids are linearizable': (history) => history.isLinearizable(counter),
    'transfers conserve the total': ({ paid, journals }) => {
      const [debits, credits] = [sumOf(paid.flat()), sumOf(journals.map(({ balance }) => balance))];
      return debits === credits || `${debits} was paid, but ${credits} was received`;
    },
    'the tells of one entity arrive in order': ({ paid, journals }) => {
      const isInOrder = (sent: readonly number[]) =>
        journals.every(
          ({ ids }) => `${ids.filter((id) => sent.includes(id))}` === `${sent.filter((id) => ids.includes(id))}`,
        );
      return paid.every(isInOrder) || JSON.stringify({ paid, journals });
    },
    'a collection commits with its state': ({ journals }) =>
      journals.every(({ count, ids }) => count === ids.length) || JSON.stringify(journals),
    'an event log and a view show only saved changes, once and in order': ({ journals, followed, viewed }) => {
      const events = followed.map((list) => list.map(({ event }) => event));
      // A reminder whose call had an unknown outcome can still fire after the journal was read.
      const isRight = journals.every(
        ({ ids }, at) => `${events[at]?.slice(0, ids.length)}` === `${ids}` && (viewed[at] as number) <= ids.length,
      );
      return isRight || JSON.stringify({ journals, events, viewed });
    },
    'a reminder or message applies at most once, and never after an error without effect': ({ notes, journals }) => {
      const finalIds = journals.flatMap(({ ids }) => ids);
      const times = (id: number): number => finalIds.filter((each) => each === id).length;
      const wrong = notes.find(({ id, type }) => times(id) > (type === 'fail' ? 0 : 1));
      return wrong === undefined || `${JSON.stringify(wrong)} was applied ${times(wrong.id)} times`;
    },
    'a stream yields only saved states, in order': ({ streams, finalCounts }) => {
      const wrong = streams.find(({ key, counts }) =>
        counts.some((count, index) => count > (counts[index + 1] ?? (finalCounts.get(key) as number))),
      );
      return wrong === undefined || `${JSON.stringify(wrong)}, and the final count is ${finalCounts.get(wrong.key)}`;
    },
  },
  sometimes: [
    'a call is retried with its request id',
    'a stream reports a change',
    'a reminder fires',
    'a transfer arrives',
  ],
});
