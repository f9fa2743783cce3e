/** Background work can read the state of its handler, and gets an error if it changes it. */

import { type BackgroundContext, defineEntity } from 'troupe/entity';
import { expect, it } from 'vitest';
import { start, watch } from './fixtures/kit.ts';

const init = () => ({
  answer: '',
  turns: [{ text: 'a' }],
  byName: new Map([['ann', { seen: 0 }]]),
  tags: new Set(['new']),
  at: new Date(0),
  bytes: Uint8Array.of(1),
});
type State = ReturnType<typeof init>;

let work: (state: State, task: BackgroundContext) => unknown;
let logs: readonly unknown[];
let result: { outcome: unknown };
const Chat = defineEntity(import.meta, 'Chat', {
  init,
  on: {
    prompt(state, _none: undefined, ctx) {
      ctx.background('turn', (task) => {
        const done = task.sleep(10).then(() => work(state, task));
        result = watch(done);
        return done;
      });
      state.turns.push({ text: 'b' });
    },
    tag: (state, tag: string) => void state.tags.add(tag),
    get: (state) => state,
  },
});
const prompted = { ...init(), turns: [{ text: 'a' }, { text: 'b' }] };

async function run(code: typeof work) {
  const { system } = await start([Chat]);
  logs = system.logs;
  const { ask } = system.entity(Chat, 'ann');
  work = code;
  await ask.prompt();
  await system.advance(100);
  return ask;
}

it.each<[string, typeof work]>([
  ['a field', (state) => (state.answer = 'lost')],
  ['an array', (state) => state.turns.push({ text: 'lost' })],
  ['an object that its handler added', (state) => Object.assign(state.turns[1] ?? {}, { text: 'lost' })],
  ['a map', (state) => state.byName.set('bob', { seen: 1 })],
  ['a value in a map', (state) => Object.assign(state.byName.get('ann') ?? {}, { seen: 1 })],
  ['a set', (state) => state.tags.delete('new')],
  ['a date', (state) => state.at.setUTCFullYear(2000)],
])('rejects a change of %s', async (_what, change) => {
  const ask = await run(change);
  expect(result.outcome).toBeInstanceOf(Error);
  await ask.tag('old');
  expect(await ask.get()).toEqual({ ...prompted, tags: new Set(['new', 'old']) });
});

it('rejects the next call of work that has changed binary data, and lets it report that', async () => {
  const ask = await run(async (state, task) => {
    const { ask, send } = task.entity(Chat, 'ann');
    await ask.tag('before');
    state.bytes.fill(9);
    await send.tag('done').catch(({ code }) => ask.tag(code));
  });
  expect(await ask.get()).toEqual({ ...prompted, tags: new Set(['new', 'before', 'TROUPE_ENTITY_READ_ONLY']) });
});

it('fails work that ends after a change of binary data', async () => {
  await run((state) => state.bytes.fill(9));
  expect(logs).toMatchObject([{ level: 'error', fields: { err: { code: 'TROUPE_ENTITY_READ_ONLY' } } }]);
});

it('lets the work copy and send the state', async () => {
  const ask = await run((state) => state);
  expect(structuredClone(result.outcome)).toEqual(prompted);
  await expect(ask.get(result.outcome as undefined)).resolves.toEqual(prompted);
});
