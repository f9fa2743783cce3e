import { share } from '@troupe/codec';
import { describe, expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import { testSystem } from '../testkit/index.ts';

type Functions = ReadonlyMap<string, () => string>;
const FUNCTIONS: Functions = new Map([['greet', () => 'hello']]);

const Sharer = defineActor(import.meta, 'Sharer', {
  init: () => ({ said: [] as (string | undefined)[] }),
  mailbox: { capacity: 1, kinds: { call: { overflow: 'fail' } } },
  on: {
    nap: (_state, milliseconds: number, ctx) => ctx.sleep(milliseconds),
    call(state, functions: Functions) {
      state.said.push(functions.get('greet')?.());
    },
    said: (state) => state.said,
    later: (_state, _none: undefined, ctx) => void ctx.after(5, 'call', share(FUNCTIONS)),
    often: (_state, _none: undefined, ctx) => void ctx.every(5, 'call', share(FUNCTIONS)),
    async *calls(_state, functions: Functions) {
      yield functions.get('greet')?.();
    },
  },
});

describe('a value shared within a thread arrives uncopied', () => {
  it('from a one-shot timer and from a periodic timer', async () => {
    await using system = testSystem();
    const sharer = await system.spawn(Sharer);
    await sharer.ask.later();
    await system.advance(5);
    expect(await sharer.ask.said()).toEqual(['hello']);
    await sharer.ask.often();
    await system.advance(5);
    expect(await sharer.ask.said()).toEqual(['hello', 'hello']);
  });

  it('as a dead letter, if a timer finds the mailbox full', async () => {
    await using system = testSystem();
    const sharer = await system.spawn(Sharer);
    await sharer.ask.later();
    sharer.tell.nap(10);
    await system.settle();
    sharer.tell.nap(10);
    await system.advance(5);
    expect(system.deadLetters.list()).toMatchObject([{ payload: FUNCTIONS, reason: 'overflow', sender: sharer }]);
  });

  it('in a stream request', async () => {
    await using system = testSystem();
    const sharer = await system.spawn(Sharer);
    expect(await sharer.stream.calls(share(FUNCTIONS)).next()).toEqual({ done: false, value: 'hello' });
  });
});
