import { describe, expect, it } from 'vitest';
import type { Placement } from '../routing/catalogue.ts';
import { Handovers } from './handovers.ts';

/** The process `a` owns the shards 1 and 2 in epoch 7. A release takes one turn of the event loop. */
function setUp() {
  const owned = new Map([1, 2].map((shard) => [shard, { epoch: 7 }]));
  const local = {
    owned,
    owns: (shard: number) => owned.has(shard),
    leaseOf: (shard: number) => [shard, owned.get(shard)?.epoch],
    movable: async (shards: readonly number[]) => shards,
    async releaseSome(shards: readonly number[]) {
      await new Promise(setImmediate);
      for (const shard of shards) owned.delete(shard);
      return shards;
    },
  };
  const kernel = { timers: { now: () => 0 } };
  const handovers = new Handovers(
    kernel as never,
    local as never,
    { process: 'a', all: [] } as never,
    {} as never,
    1_000,
  );
  const grant = (to: string, shards: number[]) =>
    handovers.grant(to, shards, { ownerOf: () => to } as unknown as Placement, true);
  const reclaim = (shards: number[]) => handovers.reserve('a', shards, (free) => handovers.releaseSome(free));
  return { handovers, owned, grant, reclaim };
}

describe('a released shard has one claimant', () => {
  it('when a peer asks for it while its owner claims it again', async () => {
    const { grant, reclaim } = setUp();
    expect(await Promise.all([reclaim([1]), grant('b', [1, 2])])).toEqual([[1], [2]]);
  });

  it('when its owner would claim it again during a handover', async () => {
    const { grant, reclaim } = setUp();
    expect(await Promise.all([grant('b', [1]), reclaim([1, 2])])).toEqual([[1], [2]]);
  });

  it('when two peers ask for it', async () => {
    const { grant } = setUp();
    expect(await Promise.all([grant('b', [1]), grant('c', [1, 2])])).toEqual([[1], [2]]);
  });

  it('which the status names until the claim has ended', async () => {
    const { handovers } = setUp();
    const claim = handovers.reserve('a', [1], async (free) => {
      await handovers.releaseSome(free);
      expect(handovers.handedOver).toEqual([{ to: 'a', lease: [1, 7] }]);
      throw new Error('read ECONNRESET');
    });
    await expect(claim).rejects.toThrow('read ECONNRESET');
    expect(handovers.handedOver).toEqual([]);
  });
});
