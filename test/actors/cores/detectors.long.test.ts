import { describe, expect, it } from 'vitest';
import { until } from '../../until.ts';
import { Detector, Leadership } from './fixtures/stacks.ts';
import { IDS, onEveryHost, stage } from './stage.ts';

onEveryHost((host) => {
  describe('a perfect failure detector', () => {
    it('reports only the crashed member, at both survivors', async () => {
      // The detector assumes a bound on delays. Use a generous one, because the machine may be loaded.
      await using group = await stage(host, Detector, { periodTicks: 1_000 });
      await group.crash('n2');
      await until(async () => (await group.recorder.ask.count()) >= 2);
      const crash = { kind: 'crash', node: 'n2' };
      expect(await group.told()).toEqual(
        new Map([
          ['n1', [crash]],
          ['n3', [crash]],
        ]),
      );
    });
  });

  describe('leader detection', () => {
    it('eventually trusts the first member everywhere, and the next one after it crashes', async () => {
      await using group = await stage(host, Leadership, { periodTicks: 25 });
      const trusted = async (id: (typeof IDS)[number]) =>
        (await group.told<{ leader: string }>()).get(id)?.at(-1)?.leader;
      const all = async (ids: readonly (typeof IDS)[number][], leader: string) =>
        (await Promise.all(ids.map(trusted))).every((id) => id === leader);
      await until(() => all(IDS, 'n1'));
      await group.crash('n1');
      await until(() => all(['n2', 'n3'], 'n2'));
      if (host === 'inline') return;
      // The member restarts with its node, but the others still consider it crashed, and it does not become leader
      // again.
      const survivors = async () => (await group.told<{ leader: string }>()).get('n2') ?? [];
      const before = (await survivors()).length;
      await until(async () => {
        const status = await group
          .member('n1')
          .ask.status()
          .catch(() => undefined);
        return (status?.ignored.get('an event at a node that has crashed before') ?? 0) > 10;
      });
      expect((await survivors()).slice(before)).not.toContainEqual({ kind: 'trust', leader: 'n1' });
    });
  });
});
