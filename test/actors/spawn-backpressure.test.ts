import { defineActor, type Ref } from 'troupe';
import { testSystem } from 'troupe/testkit';
import { expect, it } from 'vitest';

const Child = defineActor(import.meta, 'Child', {
  init: (parent: Ref<{ hello(): void }>) => parent.tell.hello(),
  hooks: { started() {} },
  on: {},
});

const Parent = defineActor(import.meta, 'Parent', {
  init: () => ({ greetings: 0 }),
  mailbox: { capacity: 2 },
  on: {
    hello: (state) => void state.greetings++,
    greetings: ({ greetings }) => greetings,
    async hire(_state, count: number, ctx) {
      for (let n = 0; n < count; n++) await ctx.spawn(Child, ctx.self as never);
    },
  },
});

it('spawn resolves although the init of the child has filled the mailbox of its parent', async () => {
  await using system = testSystem();
  const parent = await system.spawn(Parent);
  const hired = parent.ask.hire(10);
  await system.advance(10_000);
  await hired;
  expect(await parent.ask.greetings()).toBe(10);
});
