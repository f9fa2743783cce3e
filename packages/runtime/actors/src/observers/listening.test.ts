import { describe, expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import { defineTopic } from '../naming/topics.ts';
import type { System } from '../system/system.ts';
import { testSystem } from '../testkit/index.ts';
import type { Subscription } from './subscription.ts';

const Target = defineActor(import.meta, 'Target', { init: () => ({}), on: { hear() {} } });
const NEWS = defineTopic<string>('news');

interface Heard {
  readonly subscribe: (system: System, listener: () => void) => Subscription;
  /** Triggers one notification. */
  readonly happen: (system: System) => Promise<void>;
}

const heard: { readonly [what: string]: Heard } = {
  'a topic': {
    subscribe: (system, listener) => system.subscribe(NEWS, listener),
    happen: async (system) => system.publish(NEWS, 'something'),
  },
  events: {
    subscribe: (system, listener) => system.onEvent(listener),
    happen: async (system) => void (await system.spawn(Target)),
  },
  'dead letters': {
    subscribe: (system, listener) => system.deadLetters.subscribe(listener),
    happen: async (system) => {
      const target = await system.spawn(Target);
      await system.stop(target);
      target.tell.hear();
    },
  },
};

describe.each(Object.entries(heard))('a listener for %s', (_what, { subscribe, happen }) => {
  it('that resubscribes in its callback is called once per notification', async () => {
    await using system = testSystem();
    subscribe(system, () => {});
    let told = 0;
    const listen = (): void => {
      const end = subscribe(system, () => {
        end();
        if (++told < 10) listen();
      });
    };
    listen();
    await happen(system);
    expect(told).toBe(1);
    await happen(system);
    expect(told).toBe(2);
  });

  it('is not called if an earlier listener has unsubscribed it', async () => {
    await using system = testSystem();
    let told = 0;
    subscribe(system, () => end());
    const end = subscribe(system, () => told++);
    await happen(system);
    expect(told).toBe(0);
  });
});
