import { createSystem } from 'troupe';
import { expect, it } from 'vitest';
import { SILENT } from '../hosts.ts';
import { Collector, InterruptedSender } from './fixtures/interrupted-sender.ts';

it('publishes a message while its sender runs, but only after the send is in the trace', async () => {
  await using system = await createSystem({
    nodes: 1,
    trace: true,
    logger: SILENT,
    askTimeout: 120_000,
  });
  const collector = await system.spawn(Collector, undefined, { node: 'main' });
  const sender = await system.spawn(InterruptedSender, undefined, { node: 'n1' });
  await expect(sender.ask.send(collector)).rejects.toThrow();
  await system.whenUp('n1');
  expect(await collector.ask.all()).toEqual(['traced']);
});
