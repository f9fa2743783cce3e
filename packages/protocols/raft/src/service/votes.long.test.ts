import type { Ref, System } from '@troupe/actors';
import { type NodeId, nodeId } from '@troupe/protocol';
import { createSystem } from 'troupe';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { KeyValueCommand, NodeChange, RaftStatus } from '../index.ts';
import { startLed } from './fixtures/led.ts';
import { Store } from './fixtures/store.ts';
import type { KeyValueHandle } from './key-value-store.ts';

let system: System;
let handle: KeyValueHandle;
beforeEach(async () => {
  system = await createSystem({ logLevel: 'fatal' });
  handle = await startLed(system, { machine: Store, nodes: { a: 'main' }, storage: 'memory' });
});
afterEach(async () => {
  await system[Symbol.asyncDispose]();
});

/** A generous timeout for events that must happen, even on a busy machine. */
const WAIT = { timeout: 60_000 };
const command: KeyValueCommand = { kind: 'put', key: 'k', value: 1 };
const change = (kind: NodeChange['kind'], node: string) =>
  ({ kind: 'simple', change: { kind, node: nodeId(node) } }) as const;

describe('a vote', () => {
  it('is not given to a member that is not running, and the only member continues', async () => {
    for (const kind of ['add-voter', 'add-witness'] as const)
      await expect(handle.changeMembership(change(kind, 'typo'))).rejects.toMatchObject({
        code: 'TROUPE_RAFT_MEMBER_UNKNOWN',
        message: expect.stringContaining('handle.join'),
      });
    const joint = { kind: 'joint', autoLeave: true, changes: [change('add-voter', 'typo').change] } as const;
    await expect(handle.changeMembership(joint)).rejects.toMatchObject({ code: 'TROUPE_RAFT_MEMBER_UNKNOWN' });
    expect(await handle.propose(command)).toMatchObject({ kind: 'put' });
  });

  it('is not given to a stopped learner, but is to one that has caught up', async () => {
    await handle.join('b', { node: 'main', as: 'learner' });
    await handle.join('c', { node: 'main', as: 'learner' });
    const ended = await system.whereis('Store/b');
    if (ended === undefined) throw new Error('unreachable');
    await system.stop(ended);
    await handle.propose(command);
    await expect(handle.changeMembership(change('add-voter', 'b'), { timeout: 1_500 })).rejects.toMatchObject({
      code: 'TROUPE_RAFT_NOT_CAUGHT_UP',
      data: { node: 'b' },
    });
    expect((await handle.changeMembership(change('add-voter', 'c'))).voters).toEqual(['a', 'c']);
    expect(await handle.propose(command)).toMatchObject({ kind: 'put' });
  });

  it('is not removed if too few responsive voters would remain', async () => {
    for (const member of ['b', 'c']) await handle.join(member, { node: 'main' });
    const [down, live] = handle.nodes.filter((id) => id !== handle.leader) as [NodeId, NodeId];
    const ended = await system.whereis(`Store/${down}`);
    if (ended === undefined) throw new Error('unreachable');
    await system.stop(ended);
    // The leader marks the member as inactive after an election timeout.
    await vi.waitFor(async () => {
      const leader = (await handle.status()).get(handle.leader as NodeId) as RaftStatus;
      expect(leader.progress.find(({ node }) => node === down)?.isActive).toBe(false);
    }, WAIT);
    await expect(handle.remove(live, { timeout: 1_500 })).rejects.toMatchObject({
      code: 'TROUPE_RAFT_QUORUM_SILENT',
      data: { silent: [down] },
    });
    expect(await handle.propose(command)).toMatchObject({ kind: 'put' });
    await handle.remove(down);
    expect((await handle.remove(live)).voters).toEqual([handle.leader]);
  });

  it('is not removed before a new leader has heard from the remaining voters', async () => {
    for (const member of ['b', 'c']) await handle.join(member, { node: 'main' });
    const [down, next] = handle.nodes.filter((id) => id !== handle.leader) as [NodeId, NodeId];
    const before = handle.leader as NodeId;
    const ended = await system.whereis(`Store/${down}`);
    if (ended === undefined) throw new Error('unreachable');
    await system.stop(ended);
    await handle.transferLeadership(next);
    await expect(handle.remove(before, { timeout: 1_500 })).rejects.toMatchObject({
      code: 'TROUPE_RAFT_QUORUM_SILENT',
      data: { silent: [down] },
    });
  });

  it('is removed by only one of two concurrent changes that together would cost the quorum', async () => {
    for (const member of ['b', 'c']) await handle.join(member, { node: 'main' });
    await handle.transferLeadership('b');
    await handle.join('d', { node: 'main' });
    await system.stop((await system.whereis('Store/d')) as Ref<never>);
    // The new leader gets no reply from d. Committing a command shows that the others have replied.
    await handle.transferLeadership('a');
    await handle.propose(command);
    const removals = await Promise.allSettled(['b', 'c'].map((member) => handle.remove(member, { timeout: 1_500 })));
    expect(removals.filter(({ status }) => status === 'rejected')).toMatchObject([
      { reason: { code: 'TROUPE_RAFT_QUORUM_SILENT', data: { silent: ['d'] } } },
    ]);
    expect(await handle.propose(command)).toMatchObject({ kind: 'put' });
  });

  it('that was already removed leaves a member that remove stops, and that can rejoin', async () => {
    await handle.join('b', { node: 'main' });
    // Simulates a removal that was committed after its caller timed out.
    await handle.changeMembership(change('remove', 'b'));
    expect((await handle.remove('b')).voters).toEqual(['a']);
    expect(await system.whereis('Store/b')).toBeUndefined();
    for (const member of ['a', 'typo'])
      await expect(handle.remove(member)).rejects.toMatchObject({ code: 'TROUPE_RAFT_INVALID_CHANGE' });
    expect((await handle.join('b', { node: 'main' })).voters).toEqual(['a', 'b']);
  });

  it('is requested and granted at the first attempt between members that have never met', async () => {
    for (const member of ['b', 'c', 'd']) await handle.join(member, { node: 'main' });
    const termOf = async (member: string) => ((await handle.status()).get(nodeId(member)) as RaftStatus).term;
    const before = await termOf('a');
    expect(await handle.transferLeadership('d', WAIT)).toBe('d');
    expect(await termOf('d')).toBe(before + 1);
  });

  it('is given to any node with force', async () => {
    const given = new AbortController();
    const { signal } = given;
    const forced = handle.changeMembership(change('add-voter', 'elsewhere'), { force: true, signal });
    await vi.waitFor(async () => {
      const [status] = (await handle.status()).values();
      expect(status).toMatchObject({ configuration: { voters: ['a', 'elsewhere'] } });
    }, WAIT);
    given.abort();
    await expect(forced).rejects.toMatchObject({ code: 'TROUPE_RAFT_OUTCOME_UNKNOWN' });
  });
});
