import { compareHybrid, type HybridStamp } from '@troupe/clocks';
import type { Ticks } from '@troupe/protocol';
import { expect, test } from 'vitest';
import { defineActor, type RefOf } from '../api/definition.ts';
import type { ActorSnapshot } from '../snapshot/system-snapshot.ts';
import { testSystem } from '../testkit/index.ts';
import type { ClockOption } from './clock-option.ts';

const Dated = defineActor(import.meta, 'clock-dated', {
  init: () => ({}),
  on: { date: (_state, _: undefined, ctx) => ctx.timestamp<HybridStamp>() },
});

test('a system whose clock is far behind a snapshot either continues after the snapshot time or rejects it', async () => {
  const from = async (clock: ClockOption) => {
    await using system = testSystem({ clock });
    const dated = await system.spawn(Dated);
    await system.advance(10_000);
    return { last: await dated.ask.date(), snapshot: await system.snapshot() };
  };
  const { last, snapshot } = await from('hybrid');
  await using behind = testSystem({ clock: 'hybrid' });
  await expect(behind.restore(snapshot)).rejects.toMatchObject({
    code: 'TROUPE_SNAPSHOT_MISMATCH',
    data: { node: 'main' },
  });
  await using allowed = testSystem({ clock: { kind: 'hybrid', offsetTicksMax: 60_000 as Ticks } });
  await allowed.restore(snapshot);
  const dated = allowed.actorAt<RefOf<typeof Dated>>(snapshot.actors[0] as ActorSnapshot);
  expect(compareHybrid(last as HybridStamp, (await dated.ask.date()) as HybridStamp)).toBe('before');
  // Stamps from a different kind of clock are not comparable, so they are ignored.
  await using other = testSystem({ clock: 'hybrid' });
  await other.restore((await from('lamport')).snapshot);
});
