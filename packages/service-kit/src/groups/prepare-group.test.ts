import { testSystem } from '@troupe/actors/testkit';
import { expect, it } from 'vitest';
import { clientHost } from '../client-host.ts';
import { type VolumeErrors, Volumes } from '../volumes/volumes.ts';
import { placementOf } from './placement.ts';
import { prepareGroup } from './prepare-group.ts';
import { askPresences } from './presence.ts';

it('gives up on a new group whose other processes never start, and names them', async () => {
  await using system = testSystem();
  // A system without a cluster behaves like a process that sees no other.
  const host = Object.assign(clientHost(system), { process: 'a', processOf: () => 'a' });
  const placement = placementOf(host, { processes: ['a', 'b', 'c'] });
  const plan = {
    protocol: 'raft',
    group: 'g',
    placement,
    storage: 'memory',
    volumes: new Volumes({} as VolumeErrors),
  } as const;
  const failure = prepareGroup(host, { ...plan, createStores: async () => {} }).catch((error: unknown) => error);
  await system.advance(1_000);
  expect(await askPresences(host)).toMatchObject([{ self: 'a', phase: 'empty' }]);
  await system.advance(60_000);
  expect(await failure).toMatchObject({ code: 'TROUPE_GROUP_INCOMPLETE', data: { missing: ['b', 'c'] } });
  expect(await askPresences(host)).toEqual([]);
});
