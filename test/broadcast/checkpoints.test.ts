import { createSystem } from 'troupe';
import { durableFifo, durableTotalOrder } from 'troupe/broadcast';
import { type AnyShape, type Core, nodeId } from 'troupe/protocol';
import { TestNetwork } from 'troupe/protocol/testing';
import { coreRunnable, DURABILITY_FAULTS, RandomChooser } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { List, list, on } from './fixtures/lists.ts';

const n1 = nodeId('n1');

describe.each([durableFifo(), durableTotalOrder()])('a core on $name', (lower) => {
  const networkOf = (nodes: number, more = {}) =>
    new TestNetwork(on(list, lower), { seed: 1, nodes, options: (self, nodes) => ({ self, nodes, ...more }) });

  it('replies with the state right after each message, and has each message once after a restart', () => {
    const network = networkOf(3, { logEntriesMax: 12 });
    const items = [1, 2, 3, 4, 5];
    for (const item of items) network.request(n1, item);
    network.run(1_000);
    const replies = network.log.flatMap((each) => (each.kind === 'reply' ? [each.reply] : []));
    expect(replies).toEqual(items.map((count) => items.slice(0, count)));
    network.crash(n1);
    network.restart(n1);
    network.run(1_000);
    expect(network.state(n1).layers[0].data.items).toEqual(items);
  });

  it('copies each message of a growing state into few checkpoints', () => {
    const network = networkOf(1);
    for (let count = 1; count <= 15_000; count++) {
      network.request(n1, { quiet: 'x'.repeat(128) });
      if (count % 500 === 0) network.run(400);
    }
    const [{ index, copied }] = network.state(n1).layers;
    expect(index).toBe(15_000);
    expect(copied / index).toBeLessThan(3);
  });

  it('fails a short simulation if it ignores restore', async () => {
    const forgetful: Core<AnyShape> = {
      ...list,
      step(state, event, out) {
        if (event.kind !== 'indication' || event.indication.kind !== 'restore') list.step(state, event, out);
      },
    };
    const { run } = coreRunnable<AnyShape, undefined>({
      name: 'list',
      core: on(forgetful, lower),
      nodes: 3,
      options: (self, nodes) => ({ self, nodes }),
      faults: DURABILITY_FAULTS,
      clients(world) {
        for (let at = 1; at <= 30; at++) world.after(30 * at, () => world.request(n1, at));
      },
      always: {
        complete: ({ nodes }) =>
          nodes.every(({ state: { layers } }) => layers[0].data.items.length === layers[0].index),
      },
    });
    let violated: string | undefined;
    for (let seed = 0; seed < 200; seed++) violated ??= (await run(new RandomChooser(seed))).violation?.property;
    expect(violated).toBe('complete');
  });
});

it('a failed checkpoint degrades health until one succeeds', async () => {
  await using system = await createSystem({ logLevel: 'fatal' });
  await using handle = await List.start(system, {
    nodes: { a: 'main' },
    storage: 'memory',
    options: { logEntriesMax: 4 },
  });
  const problems = async () => (await system.health()).parts.filter(({ kind }) => kind === 'core');
  await handle.request('date');
  expect(await problems()).toMatchObject([{ state: 'degraded', reason: expect.stringContaining('Date') }]);
  await handle.request('plain');
  expect(await problems()).toEqual([]);
});
