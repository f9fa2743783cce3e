/** The Paxos and PBFT groups that every release has stored can change their members. */
import { join } from 'node:path';
import type { System } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import { describe, expect, it } from 'vitest';
import { subset } from '../repetitions.ts';
import { releasesFrom } from './fixtures/releases.ts';
import { unpackSample } from './fixtures/samples.ts';
import { selectionOf } from './fixtures/selection.ts';
import { CompactedPaxos, CompactedPbft } from './fixtures/service-definitions.ts';
import { quietSystem, RICH_VALUE } from './fixtures/services.ts';

const STARTS = {
  paxos: (system: System, directory: string, nodes: Record<string, string>) =>
    paxos.start(system, { machine: CompactedPaxos, nodes, storage: { directory } }),
  pbft: async (system: System, directory: string, nodes: Record<string, string>) =>
    pbft.start(system, {
      machine: CompactedPbft,
      nodes,
      storage: { directory: join(directory, 'data') },
      keys: await pbft.readKeys(join(directory, 'keys')),
    }),
};
const onMain = (members: readonly string[]) => Object.fromEntries(members.map((member) => [member, 'main']));

describe.each(subset(releasesFrom('0565a5db'), selectionOf('changed members')))(
  'release %s',
  { timeout: 120_000 },
  (release) => {
    it.each([
      ['paxos', ['n1', 'n2', 'n3']],
      ['pbft', ['n1', 'n2', 'n3', 'n4']],
    ] as const)('changes the members of a %s group that was killed, and restarts it', async (protocol, founders) => {
      using sample = unpackSample(release, `${protocol}-killed`);
      const directory = join(sample.path, 'data');
      const members = [...founders.slice(1), 'n5'];
      await using system = await quietSystem();
      {
        await using handle = await STARTS[protocol](system, directory, onMain(founders));
        await handle.addMember('n5', { node: 'main' });
        await handle.removeMember('n1');
        await handle.replaceMember('n2');
      }
      await using handle = await STARTS[protocol](system, directory, onMain(members));
      expect([...(await handle.listMembers()).keys()]).toEqual(members);
      expect(await handle.read({ kind: 'get', key: 'before' })).toMatchObject({ entry: { value: RICH_VALUE } });
      expect(await handle.propose({ kind: 'put', key: 'new', value: 1 })).toMatchObject({ revision: 25 });
    });
  },
);
