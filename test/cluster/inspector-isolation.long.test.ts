import { allowInspector, inspect } from 'troupe/inspector';
import { expect, it } from 'vitest';
import { clientOf } from '../inspector/fixtures/client.ts';
import { Abd } from '../inspector/fixtures/services.ts';
import { eventually, newCluster, onEachBroker } from './fixtures/systems.ts';

onEachBroker('an isolation in a cluster', (servers) => {
  it("needs the consent of the member's process, and ends with the inspector that began it", async () => {
    const join = newCluster(servers);
    const inline = { nodes: 'inline' } as const;
    const [a, b, c] = await Promise.all([join('a', inline), join('b', inline), join('c', inline)]);
    const placed = { processes: ['a', 'b', 'c'], storage: 'memory' } as const;
    const [register] = await Promise.all([Abd.start(a, placed), Abd.start(b, placed), Abd.start(c, placed)]);
    const inspector = await inspect(a, { state: true, actions: true });
    const { get, post } = clientOf(inspector);
    const isolate = (id: string, process = id) => post('isolate', { protocol: 'service', name: 'Abd', id, process });
    await allowInspector(b, { actions: true });
    await eventually(() => isolate('b'));
    await allowInspector(c);
    await eventually(() => expect(isolate('c')).rejects.toThrow(/^403/));
    await expect(isolate('c', 'a')).rejects.toThrow(/^404/);

    await register.ask.write('blue', { member: 'a' });
    await expect(register.ask.read(undefined, { member: 'b', timeout: 300 })).rejects.toThrow();
    await eventually(async () => {
      const { detail } = (await get('groups')).groups[0].members[1];
      expect([detail.isIsolated, detail.values]).toEqual([true, [{ label: 'state' }]]);
    });
    await inspector.close();
    expect(await register.ask.read(undefined, { member: 'b', timeout: 30_000 })).toBe('blue');
  });
});
