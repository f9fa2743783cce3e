import { allowInspector, inspect } from 'troupe/inspector';
import { expect, it } from 'vitest';
import { clientOf } from '../inspector/fixtures/client.ts';
import { Box } from '../inspector/fixtures/definitions.ts';
import { eventually, newCluster, onEachBroker } from './fixtures/systems.ts';

onEachBroker('an inspector in a cluster', (servers) => {
  it('shows the processes that have opted in, each with its own access', async () => {
    const join = newCluster(servers);
    const [a, b, c] = [
      await join('a', { nodes: 'inline' }),
      await join('b', { nodes: 1 }),
      await join('c', { nodes: 'inline' }),
    ];
    const { get, post } = clientOf(await inspect(a, { state: true, actions: true }));
    const shown = async () =>
      (await get('overview')).processes.map(({ name, overview }: any) => [name, overview?.nodes.length]);
    await b.spawn(Box, 'private', { node: 'n1' });
    await c.spawn(Box, 'private');

    const access = await allowInspector(b);
    await eventually(async () =>
      expect(await shown()).toEqual([
        ['a', 1],
        ['b', 2],
      ]),
    );
    const { id } = (await get('actors', { process: 'b', search: 'Box' })).rows[0];
    const actor = { process: 'b', node: 'n1', id };
    expect((await get('actor', actor)).values).toEqual([{ label: 'state' }]);
    await expect(post('kill', actor)).rejects.toThrow(/^403 .*read-only/);
    await expect(get('actors', { process: 'c' })).rejects.toThrow(/^404/);
    await expect(get('actor', { ...actor, process: 'a', node: 'b/n1' })).rejects.toThrow(/^404/);

    await access[Symbol.asyncDispose]();
    await eventually(async () => expect(await shown()).toEqual([['a', 1]]));
    await allowInspector(b, { state: true, actions: true });
    await eventually(async () => expect((await get('actor', actor)).values[0].value).toEqual({ contents: 'private' }));
    await post('kill', actor);
    await eventually(async () => expect((await get('overview')).processes[1].overview.nodes[1].crashes).toBe(1));
  });
});
