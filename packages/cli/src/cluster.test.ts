import { hasNatsServer, startNats } from '@troupe/nats/testing';
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { describe, expect, it } from 'vitest';
import { troupe } from './troupe.fixture.ts';

describe('troupe cluster', { timeout: 60_000 }, () => {
  it('needs the name of the cluster', async () => {
    expect(await troupe(['cluster', 'status'])).toMatchObject({ code: 2, stderr: expect.stringContaining('--name') });
  });

  it.skipIf(!hasNatsServer())(
    'shows members, versions and groups, and exits with 1 if none runs (needs nats-server)',
    async () => {
      await using broker = await startNats();
      const args = ['cluster', 'status', '--name', 'shop', '--servers', broker.urls.join()];
      await using system = await createSystem({
        cluster: nats({ servers: broker.urls, name: 'shop', process: 'a', version: '1.2' }),
      });
      system.cluster.announce({
        protocol: 'raft',
        name: 'store',
        member: 'a',
        status: () => ({ role: 'lead\u001ber' }),
      });
      const { code, stdout } = await troupe(args);
      expect([code, stdout]).toEqual([
        0,
        `Cluster shop: view 1

PROCESS  STATE  VERSION  INCARNATION       NODES
a        up     1.2      ${system.cluster.view.members[0]?.incarnation}  main

GROUP  PROTOCOL  MEMBER  PROCESS  STATUS
store  raft      a       a        role=lead?er
`,
      ]);
      await system[Symbol.asyncDispose]();
      const empty = await troupe([...args, '--json']);
      expect([empty.code, JSON.parse(empty.stdout)]).toEqual([
        1,
        { ok: false, cluster: 'shop', view: 2, processes: [] },
      ]);
    },
  );
});
