import { hasNatsServer } from 'troupe/nats/testing';
import { describe, expect, it } from 'vitest';
import { eventually, newCluster, sharedBroker } from '../cluster/fixtures/systems.ts';
import { testDirectory } from '../directories.ts';
import { Prober } from './fixtures/probe.ts';

describe.skipIf(!hasNatsServer())('a service in a cluster (needs nats-server)', () => {
  const servers = sharedBroker();

  it('sends indications to another process, also after the member’s process has restarted', async () => {
    const folder = testDirectory();
    const join = newCluster(servers);
    const options = { processes: ['a'], storage: { directory: folder } };
    const client = await Prober.start(await join('client'), options);
    const seen: number[] = [];
    await client.subscribe((value) => void seen.push(value));
    for (const value of [1, 2]) {
      await using system = await join('a');
      await Prober.start(system, options);
      await eventually(async () => {
        await client.request({ kind: 'indicate', value });
        expect(seen).toContain(value);
      });
    }
  });
});
