import type { System } from 'troupe';
import { attach, type Membership, start } from 'troupe/membership';
import { describe, expect, it } from 'vitest';
import { simulateCluster } from '../cache/fixtures/cluster.ts';
import { codeOf, kindOf } from '../dht/fixtures/simulate.ts';

const processes = ['a', 'b', 'c'];

async function member(system: System) {
  const cluster = await start(system, { processes, role: 'web', resolver: { strategy: 'keep-majority' } });
  const events: string[] = [];
  cluster.watch((event) =>
    events.push(event.kind === 'member' ? `${event.member.id} ${event.member.status}` : event.kind),
  );
  return { cluster, events };
}

const summary = ({ cluster }: { readonly cluster: Membership }): string =>
  `${cluster.holder('web')?.id}: ${cluster.view.members.map(({ status }) => status).join(' ')}`;

describe('membership across processes', { timeout: 60_000 }, () => {
  it("fails over when the cluster's view evicts the holder, and fences the minority", () =>
    simulateCluster(processes, member, async (world) => {
      await Promise.all(processes.map(world.whenUp));
      await world.sleep(500);
      await world.call('b', ({ events }) => events.splice(0));
      world.partition(['a'], 7_000);
      await world.sleep(6_500);
      expect(await world.call('a', summary)).toBe('undefined: active suspect suspect');
      expect(await world.call('b', summary)).toBe('b: failed active active');
      expect(await world.call('b', ({ events }) => events.splice(0))).toEqual([
        'a suspect',
        'a failed',
        'detected',
        'failover',
      ]);
      expect(await world.call('b', ({ cluster }) => kindOf(cluster.update('a', { role: 'x' })))).toBe('unavailable');
      await world.sleep(6_000);
      for (const name of processes) expect(await world.call(name, summary)).toBe('a: active active active');
      expect(await world.call('b', ({ events }) => events)).toEqual(expect.arrayContaining(['healed', 'failover']));
    }));

  it('follows processes that join, stop, leave and are removed', () =>
    simulateCluster([...processes, 'd', 'e'], member, async (world) => {
      await Promise.all(world.processes.map(world.whenUp));
      await world.sleep(500);
      const invalid = ({ cluster }: { cluster: Membership }) =>
        Promise.all([cluster.join('f'), cluster.leave('a')].map(kindOf));
      expect(await world.call('b', invalid)).toEqual(['invalid', 'invalid']);
      await world.stop('a');
      await world.call('d', ({ cluster }) => cluster.leave('d'));
      world.kill('e');
      await world.call('b', ({ cluster }) =>
        cluster.until(() => cluster.member('e')?.status === 'failed').then(() => cluster.remove('e')),
      );
      await world.sleep(500);
      expect(await world.call('c', summary)).toBe('b: left active active left left');
    }));

  it('reports a member that has stopped in a running process as unavailable', () =>
    simulateCluster(processes, member, async (world) => {
      await Promise.all(processes.map(world.whenUp));
      await world.stop('b');
      await world.start('b');
      await world.call('a', ({ cluster }) => cluster.close());
      const code = await world.call('b', ({ cluster }) => codeOf(cluster.update('a', { role: 'x' })));
      expect(code).toBe('TROUPE_MEMBERSHIP_UNAVAILABLE');
    }));

  it("serves a process without a member, and leaves members on a process's own threads private", () => {
    const open = async (system: System, name: string): Promise<System> => {
      if (name === 'a') await start(system, { processes: ['a'], role: 'web' });
      if (name === 'private') await start(system, { nodes: { own: { node: 'main', role: 'web' } }, local: true });
      return system;
    };
    return simulateCluster(['a', 'client', 'private'], open, async (world) => {
      await Promise.all(world.processes.map(world.whenUp));
      const seenBy = (name: string) => world.call(name, async (system) => summary({ cluster: await attach(system) }));
      expect([await seenBy('client'), await seenBy('private')]).toEqual(['a: active', 'own: active']);
    });
  });
});
