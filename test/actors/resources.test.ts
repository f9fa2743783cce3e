import { type CreateOptions, createSystem, defineResource, type RefOf } from 'troupe';
import { describe, expect, it, vi } from 'vitest';
import { Client, PlainClient } from './fixtures/saver.ts';
import { SILENT } from './hosts.ts';
import { linesFile } from './lines-file.ts';

describe.each([
  { name: 'inline', nodes: 'inline', node: 'main' },
  { name: 'threads', nodes: 1, node: 'n1' },
] as const)('a resource, $name', ({ nodes, node }) => {
  const create = (options?: CreateOptions) => createSystem({ nodes, logger: SILENT, handleSigterm: false, ...options });

  it('of an actor is closed after the stopped hook, and one of a node after all actors', async () => {
    const { file, lines } = linesFile();
    const system = await create();
    const [a, b] = [await system.spawn(Client, file, { node }), await system.spawn(Client, file, { node })];
    for (const client of [a, b]) await client.ask.use(['node', 'pool']);
    for (const name of ['socket', 'socket', 'cursor']) await a.ask.use(['actor', name]);
    await a.ask.fail().catch(() => a.ask.use(['actor', 'socket']));
    await system.stop(b);
    expect((await system.drain()).isComplete).toBe(true);
    expect(lines().join(', ')).toBe(
      'open pool, open socket, open cursor, stopped, close cursor, close socket, open socket, stopped, stopped, close socket, close pool',
    );
  });

  it('is disposed by default, also if its actor has no hooks or is killed', async () => {
    const { file, lines } = linesFile();
    await using system = await create();
    for (const shutdown of [5_000, 'kill'] as const) {
      const client = await system.spawn(PlainClient, undefined, { node, shutdown });
      await client.ask.use(file);
      await system.stop(client);
    }
    await vi.waitFor(() => expect(lines()).toEqual(['disposed', 'disposed']), 20_000);
  });

  it('is opened again after a failure, and reported if it does not close', async () => {
    const { file } = linesFile();
    const system = await create();
    const client = await system.spawn(Client, file, { node, name: 'client' });
    expect(await client.ask.use(['node', 'flaky'])).toBe('connection refused');
    expect(await client.ask.use(['node', 'flaky'])).toBe('flaky');
    for (const scope of ['actor', 'node'] as const) await client.ask.use([scope, 'broken']);
    expect((await system.drain()).unfinished).toEqual([
      { name: `${node}/client`, reason: 'error' },
      { name: `${node}/node`, reason: 'error' },
    ]);
  });

  it('is left out of a snapshot, and opened again by the restored actor', async () => {
    const { file, lines } = linesFile();
    const first = await create();
    await (await first.spawn(Client, file, { node, name: 'client' })).ask.use(['actor', 'socket']);
    const restore = await first.snapshot({ whenIdle: true });
    await first.drain();
    await using second = await create({ restore });
    await (await second.whereis<RefOf<typeof Client>>('client'))?.ask.use(['actor', 'socket']);
    expect(lines()).toEqual(['open socket', 'stopped', 'close socket', 'open socket']);
  });
});

it('the resources of a node are closed when it is removed', async () => {
  const { file, lines } = linesFile();
  await using system = await createSystem({ nodes: 1, logger: SILENT, handleSigterm: false });
  await (await system.spawn(Client, file, { node: 'n1' })).ask.use(['node', 'pool']);
  await system.removeNode('n1');
  expect(lines()).toEqual(['open pool', 'stopped', 'close pool']);
});

it('a resource that never closes does not block a drain', async () => {
  const system = await createSystem({ logger: SILENT, handleSigterm: false });
  await (await system.spawn(Client, linesFile().file)).ask.use(['node', 'stuck']);
  expect((await system.drain(10)).unfinished).toEqual([{ name: 'main/node', reason: 'timeout' }]);
});

it.each([{ scope: 'thread', open() {} }, { scope: 'node' }, { scope: 'node', open() {}, clos() {} }])(
  'defineResource rejects %o',
  (spec) => {
    expect(() => defineResource('x', spec as never)).toThrow(
      expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }),
    );
  },
);
