import { setTimeout } from 'node:timers/promises';
import { defineActor, Refusal } from 'troupe';
import { defineEntity, eventLog } from 'troupe/entity';
import { defineQueue } from 'troupe/queue';
import { defineWorkflow } from 'troupe/workflow';

export const KEPT = 3_000;

export const Room = defineEntity(import.meta, 'Room', {
  init: () => ({ count: 0, secret: 'hidden' }),
  eventLog: eventLog<string>({ keep: KEPT }),
  views: {
    count: ({ count }) => count,
    greeting: (_state, user: string) => `hello ${user}`,
    page: ({ count }) => `${count}’`.padEnd(200_000),
  },
  readOnly: ['echo'],
  on: {
    post(state, text: string, ctx) {
      ctx.append(text);
      return ++state.count;
    },
    fill(state, count: number, ctx) {
      for (let index = 0; index < count; index++) ctx.append(String(state.count++));
    },
    echo: (_state, value: object | string) => value,
    fail(_state, isRefusal: boolean) {
      throw isRefusal ? new Refusal('The room is full.', { max: 2 }) : new Error('password=hunter2');
    },
    /** Fails until the room has a post at this position. */
    pin({ count }, position: number) {
      if (position > count) throw new Refusal('The room has no such post.');
    },
    /** Emits a live token, which is its own position in the log. */
    say(state, text: string, ctx) {
      ctx.append(text);
      ctx.emit(++state.count);
      return state.count;
    },
    async slow(state, delay: number, ctx) {
      await ctx.sleep(delay);
      return ++state.count;
    },
    async cancellable(state, delay: number, ctx) {
      await setTimeout(delay, undefined, { signal: ctx.signal });
      return ++state.count;
    },
    async *tokens(_state, _none: undefined, ctx) {
      yield* ctx.events<number>();
    },
    reset(state) {
      state.count = 0;
    },
    async *numbers(_state, count: number, ctx) {
      for (let number = 0; number < count; number++) yield number;
      if (count === 1) yield* ctx.events<number>();
    },
    async *flood() {
      for (;;) yield 'x'.repeat(2 ** 18);
    },
  },
});

export const Counter = defineActor(import.meta, 'Counter', {
  init: () => ({ count: 0 }),
  on: {
    add: (state) => ++state.count,
    async *ticks(_state, _none: undefined, ctx) {
      for (let tick = 0; ; await ctx.sleep(1_000)) yield tick++;
    },
    async *pages(state) {
      for (;;) yield String(++state.count).padEnd(2 ** 18);
    },
    async *letters() {
      yield* 'abc';
    },
  },
});

export const Vault = defineActor(import.meta, 'Vault', { init: () => ({}), on: { add: () => 'secret' } });

export const Jobs = defineQueue<string>(import.meta, 'Jobs');

/** Adds the numbers of `count` events. */
export const Sum = defineWorkflow(import.meta, 'Sum', async (flow, count: number) => {
  let sum = 0;
  for (let index = 0; index < count; index++) {
    sum += await flow.waitFor<number>('number');
    flow.setProgress(sum);
  }
  return sum;
});
