/** A tell that directly follows `await ref.room()` is accepted. */
import { IS_UNRESPONSIVE } from '@troupe/actors/internal';
import { defineActor, type RefOf } from 'troupe';
import { expect, it } from 'vitest';
import { running } from './running.ts';

const [PRODUCERS, ROWS] = [6, 20];

const Writer = defineActor(import.meta, 'Writer', {
  init: () => ({ rows: 0 }),
  mailbox: { capacity: 4, overflow: 'fail' },
  on: {
    async write(state, _row: number) {
      await new Promise(setImmediate);
      state.rows++;
    },
    rows: (state) => state.rows,
  },
});

async function produce(writer: RefOf<typeof Writer>): Promise<void> {
  const producers = Array.from({ length: PRODUCERS }, async () => {
    for (let row = 0; row < ROWS; row++) {
      await writer.room();
      writer.tell.write(row);
    }
  });
  await Promise.all(producers);
}

const Producer = defineActor(import.meta, 'Producer', {
  init: () => ({}),
  on: { produce: async (_state, writer: RefOf<typeof Writer>) => await produce(writer) },
});

it.each(['inside', 'outside'])('keeps the slot of a caller %s an actor while the watchdog waits', async (caller) => {
  await using run = await running({ nodes: 'inline', askTimeout: 60_000 });
  const { system } = run;
  const [writer, producer] = [await system.spawn(Writer), await system.spawn(Producer)];
  system.kernel.stats[IS_UNRESPONSIVE] = 1;
  await (caller === 'inside' ? producer.ask.produce(writer) : produce(writer));
  await writer.room();
  expect(await writer.ask.rows()).toBe(PRODUCERS * ROWS);
});
