import { start } from 'troupe/durable';
import { testSystem } from 'troupe/testkit';
import { expect, it } from 'vitest';
import { Conversation } from './conversation.ts';

async function open() {
  const system = testSystem();
  await start(system, { entities: [Conversation], storage: 'memory' });
  const conversation = system.entity(Conversation, 'test');
  const texts = async (range = {}) => (await conversation.ask.page({ limit: 9, ...range })).map(({ text }) => text);
  return { system, conversation, texts, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
}

it('streams the tokens of an answer before it saves the answer', async () => {
  await using test = await open();
  const { system, conversation, texts } = test;
  const tokens = conversation.stream.tokens()[Symbol.asyncIterator]();
  await tokens.next();
  await conversation.ask.say('count to 3');
  await system.advance(15);
  expect((await tokens.next()).value).toEqual({ turn: 0, position: 0, text: '1' });
  expect(await texts()).toEqual(['count to 3']);
  await system.advance(100);
  expect(await texts()).toEqual(['count to 3', '1 2 3']);
  await tokens.return?.(undefined);
});

it('runs one turn at a time, and cancels it without waiting for the model', async () => {
  await using test = await open();
  const { system, conversation, texts } = test;
  await conversation.ask.say('count to 100');
  await system.advance(50);
  expect(await conversation.ask.say('too early')).toBeNull();
  expect(await conversation.ask.cancel()).toBe(true);
  expect(await conversation.ask.say('hi')).toBe(2);
  await system.advance(5_000);
  expect(await texts()).toEqual(['count to 100', '', 'hi', 'You said: hi']);
  expect(await conversation.ask.cancel()).toBe(false);
});

it('pages back through the history', async () => {
  await using test = await open();
  await test.conversation.ask.import(Array.from({ length: 12 }, (_, index) => ({ role: 'user', text: `${index}` })));
  expect(await test.texts({ limit: 3 })).toEqual(['9', '10', '11']);
  expect(await test.texts({ before: 2 })).toEqual(['0', '1']);
});
