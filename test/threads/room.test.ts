/** A tell that directly follows `await ref.room()` is accepted. */
import { IS_UNRESPONSIVE } from '@troupe/actors/internal';
import { expect, it, vi } from 'vitest';
import { PRODUCERS, Producer, produce, ROWS, Writer } from './fixtures/writers.ts';
import { running } from './running.ts';

it.each(['inside', 'outside'])('keeps the slot of a caller %s an actor while the watchdog waits', async (caller) => {
  await using run = await running({ nodes: 'inline', askTimeout: 60_000 });
  const { system } = run;
  const [writer, producer] = [await system.spawn(Writer), await system.spawn(Producer)];
  system.kernel.stats[IS_UNRESPONSIVE] = 1;
  await (caller === 'inside' ? producer.ask.produce(writer) : produce(writer));
  await writer.room();
  expect(await writer.ask.rows()).toBe(PRODUCERS * ROWS);
});

it('keeps the slot of a caller outside an actor, although an actor that does not wait fills the mailbox', async () => {
  await using run = await running({ nodes: 'inline', askTimeout: 60_000 });
  const { system } = run;
  const writer = await system.spawn(Writer, undefined, { mailbox: { overflow: 'block' } });
  const producer = await system.spawn(Producer);
  for (let row = 0; row < 100; row++) producer.tell.flood(writer);
  await produce(writer);
  await producer.ask.flood(writer);
  await vi.waitFor(async () => expect(await writer.ask.rows()).toBe(PRODUCERS * ROWS + 101 * 4), 10_000);
});

it('accepts the tells of producers on every thread', async () => {
  await using run = await running({ nodes: 2, askTimeout: 60_000 });
  const { system } = run;
  for (const overflow of ['fail', 'block'] as const)
    for (const node of ['main', 'n1']) {
      const writer = await system.spawn(Writer, undefined, { node, mailbox: { overflow } });
      const producers = await Promise.all(['n1', 'n2'].map((node) => system.spawn(Producer, undefined, { node })));
      await Promise.all([produce(writer), ...producers.map((producer) => producer.ask.produce(writer))]);
      await writer.room();
      await vi.waitFor(async () => expect(await writer.ask.rows()).toBe(3 * PRODUCERS * ROWS), 10_000);
    }
});
