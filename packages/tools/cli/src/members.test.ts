import { hasNatsServer, startNats } from '@troupe/nats/testing';
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import * as saga from 'troupe/saga';
import { allowAdmin } from 'troupe/service';
import { describe, expect, it } from 'vitest';
import { troupe } from './troupe.fixture.ts';

const Store = raft.defineRaft(import.meta, 'Store', raft.keyValue());
const Local = saga.defineSaga(import.meta, 'Local', saga.steps<null>().step('only', { action: () => null }));
const machine: pbft.StateMachine<{ isBroken: boolean }, null, null, boolean, boolean> = {
  create: () => ({ isBroken: false }),
  apply: (state) => (state.isBroken = true),
  query: ({ isBroken }) => isBroken,
  snapshot(state) {
    if (state.isBroken) throw new Error('This state has no snapshot.');
    return pbft.plainToBytes(state);
  },
  restore: (data) => pbft.plainFromBytes(data) as { isBroken: boolean },
};
const Broken = pbft.definePbft(import.meta, 'Broken', machine, { pbft: { checkpointInterval: 8 } });

describe('troupe members', { timeout: 60_000 }, () => {
  it.skipIf(!hasNatsServer())(
    'reports a group that rejects the change, and skips a service without members (needs nats-server)',
    async () => {
      await using broker = await startNats();
      const cluster = nats({ servers: broker.urls, name: 'shop', process: 'a' });
      await using system = await createSystem({ nodes: 'inline', cluster, logLevel: 'fatal' });
      const nodes = Object.fromEntries([...'vwxyz'].map((member) => [member, 'main']));
      const store = await raft.start(system, { machine: Store, nodes, storage: 'memory' });
      const broken = await pbft.start(system, { machine: Broken, nodes, storage: 'memory' });
      const sagas = await saga.start(system, { saga: Local, local: true, storage: 'memory' });
      await broken.propose(null);
      await allowAdmin(system, { services: [store, broken, sagas], commands: ['members'] });
      const { code, stdout } = await troupe([
        'members',
        'remove',
        'z',
        '--name',
        'shop',
        '--servers',
        broker.urls.join(),
      ]);
      expect([code, stdout]).toEqual([
        1,
        expect.stringMatching(/^Broken: TROUPE_SERVICE_UNSUPPORTED: .*snapshot.*\nStore: v, w, x, y\n$/),
      ]);
    },
  );
});
