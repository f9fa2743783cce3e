import { expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { ActorRef } from '../send/ref.ts';
import { testSystem } from '../testkit/index.ts';
import { defineTopic, Topics } from './topics.ts';

const NEWS = defineTopic<string>('news');

const Reader = defineActor(import.meta, 'Reader', {
  init: () => ({}),
  on: {
    subscribe: (_state, _none: undefined, ctx) => ctx.subscribe(NEWS, 'hear'),
    unsubscribe: (_state, _none: undefined, ctx) => ctx.unsubscribe(NEWS),
    hear: (_state, _text: string) => {},
  },
});

it('an actor that repeatedly subscribes and unsubscribes leaks nothing', async () => {
  await using system = testSystem();
  const reader = await system.spawn(Reader);
  const ends = () => (reader as unknown as ActorRef).cell?.cold?.ends?.size;
  for (let n = 0; n < 10; n++) {
    await reader.ask.subscribe();
    await reader.ask.subscribe();
    expect(ends()).toBe(1);
    await reader.ask.unsubscribe();
    expect(ends()).toBe(0);
  }
});

it('an application that subscribes to many topics in sequence leaks nothing', async () => {
  await using system = testSystem();
  const topics = system.kernel.use(Topics);
  const listenedTo = () => (topics as unknown as { readonly listeners: ReadonlyMap<string, unknown> }).listeners.size;
  const topic = defineTopic<string>('room 1');
  const ends = [system.subscribe(topic, () => {}), system.subscribe(topic, () => {})];
  for (const end of ends) {
    expect(listenedTo()).toBe(1);
    end();
  }
  expect(listenedTo()).toBe(0);
});
