import { nodeId } from '@troupe/protocol';
import { locationOf, type OpenVolume } from '@troupe/service-kit';
import { MemoryDisk, type Volume } from '@troupe/storage';
import { describe, expect, it } from 'vitest';
import type { LogIndex, Term } from '../index.ts';
import { makeJoining, makeStores } from './bootstrap.ts';
import { inspectStore } from './recover.ts';
import { volumes } from './store/locations.ts';
import { memberStore, RaftStore, STORE_NAME } from './store/raft-store.ts';

describe('the store of a member that joins', () => {
  const position = (index: number) => ({ index: index as LogIndex, term: 1 as Term });
  const place = locationOf('data', 'Store', nodeId('d'));
  const left = async (work: (volume: Volume) => void) => {
    const disk = new MemoryDisk();
    const open: OpenVolume = ({ path, ...options }) => disk.open(path, options);
    const volume = await volumes.open(place, true, open);
    work(volume);
    await volume.sync();
    await volume.close();
    return open;
  };

  it('replaces an unused store left by a killed join', async () => {
    const begun = await left(() => {});
    const opened = await left((volume) => volume.open(STORE_NAME, { create: true }));
    const whole = new MemoryDisk();
    const open: OpenVolume = ({ path, ...options }) => whole.open(path, options);
    await makeStores([place], position(3), { open });
    for (const each of [begun, opened, open]) {
      await makeJoining(place, position(5), each);
      const joinedAfter = await volumes.use(
        place,
        each,
        (volume) => new RaftStore(memberStore(volume)).load().joinedAfter,
      );
      expect(joinedAfter).toEqual(position(5));
    }
  });

  it('never replaces a store that has a vote, entries or another owner', async () => {
    const exists = { code: 'TROUPE_RAFT_STORE_EXISTS' };
    const disk = new MemoryDisk();
    const open: OpenVolume = ({ path, ...options }) => disk.open(path, options);
    await makeStores([place], position(3), {
      open,
      records: [{ kind: 'hard-state', term: 2 as Term, vote: nodeId('a') }],
    });
    await expect(makeJoining(place, position(5), open)).rejects.toMatchObject(exists);
    expect(await inspectStore('data', 'Store', 'd', { openVolume: open })).toMatchObject({ term: 2 });
    const kept = await left((volume) =>
      volume.open(STORE_NAME, { create: true }).write({ append: { from: 1, entries: [Buffer.from('x')] } }),
    );
    await expect(makeJoining(place, position(5), kept)).rejects.toMatchObject(exists);
    const ofGroups = await left((volume) => volume.open('group/0', { create: true }));
    await expect(makeJoining(place, position(5), ofGroups)).rejects.toMatchObject(exists);
    const others = await left(() => {});
    await expect(makeJoining({ ...place, cluster: 'Other' }, position(5), others)).rejects.toMatchObject(exists);
  });
});
