/** A restored system continues from the snapshot without losing or repeating anything. */

import { createSystem, defineActor, type RefOf, type System } from 'troupe';
import { hybridLogicalClock, lamportClock, matrixClock, vectorClock } from 'troupe/clocks';
import { messagesNotBegun, type SystemSnapshot } from 'troupe/snapshot';
import { describe, expect, it } from 'vitest';
import { withLeftovers } from '../leftovers.ts';
import { bank, settle, TOTAL } from './bank.ts';
import { Dated } from './fixtures/dated.ts';
import { totalOf } from './money.ts';

const Beating = defineActor(import.meta, 'Beating', {
  init: () => ({}),
  on: { beat() {} },
  hooks: {
    started(_state, ctx) {
      ctx.every(1, 'beat');
    },
  },
});

async function busy(system: System): Promise<SystemSnapshot[]> {
  const branches = await bank(system, system.nodes, false);
  for (const branch of branches) branch.tell.start(1_000_000_000);
  const taken: SystemSnapshot[] = [];
  for (let at = 0; at < 3; at++) {
    await new Promise((resolve) => setTimeout(resolve, 20));
    taken.push(await system.snapshot());
  }
  return taken;
}

it.each([
  ['lamport', lamportClock],
  ['vector', vectorClock],
  ['matrix', matrixClock],
  ['hybrid', hybridLogicalClock()],
] as const)('the %s clock orders new events after restored timestamps', async (clock, { compare }) => {
  const names = ['main', 'n1'];
  const snapshot = await (async () => {
    await using system = await createSystem({ nodes: 1, clock });
    for (const node of names) {
      const dated = await system.spawn(Dated, undefined, { node, name: `on ${node}` });
      for (let event = 0; event < 20; event++) await dated.ask.date();
    }
    return await system.snapshot({ whenIdle: true });
  })();
  await using system = await createSystem({ nodes: 1, clock, restore: snapshot });
  for (const node of names) {
    const dated = (await system.whereis(`on ${node}`)) as RefOf<typeof Dated>;
    const { before, sent, now } = (await dated.ask.date()) as { before: never; sent: never; now: never };
    expect([compare(before, sent), compare(sent, now)]).toEqual(['before', 'before']);
  }
});

it('a periodic timer that is due during a snapshot keeps running', async () => {
  await using system = await createSystem({ nodes: 'inline' });
  const all = await Promise.all(Array.from({ length: 1_000 }, () => system.spawn(Beating)));
  await Promise.all(all.map((beating) => beating.ask.beat()));
  for (let taken = 0; taken < 5; taken++) {
    const { actors } = await system.snapshot();
    expect(actors.filter(({ timers }) => timers.length !== 1)).toEqual([]);
  }
});

for (const [host, nodes] of [
  ['inline', 'inline'],
  ['on threads', 2],
] as const) {
  describe(`a system restored from a snapshot, ${host}`, () => {
    it('keeps running and conserves its money', { tags: 'full' }, async () => {
      const taken = await (async () => {
        await using system = withLeftovers(await createSystem({ nodes }));
        return await busy(system);
      })();
      for (const snapshot of taken) {
        expect(totalOf(snapshot)).toBe(TOTAL);
        expect([...messagesNotBegun(snapshot)].length).toBeGreaterThan(0);
        await using system = withLeftovers(await createSystem({ nodes, restore: snapshot }));
        const branches = await Promise.all(
          snapshot.actors.flatMap(({ name }) => (name === undefined ? [] : [system.whereis(name)])),
        );
        await new Promise((resolve) => setTimeout(resolve, 50));
        const later = await system.snapshot();
        expect(totalOf(later)).toBe(TOTAL);
        const [before, after] = [snapshot, later].map(({ actors }) =>
          JSON.stringify(actors.map(({ state }) => (state as { clock: unknown }).clock)),
        );
        expect(after).not.toBe(before);
        expect(await settle(system, branches as never)).toBe(TOTAL);
      }
    });
  });
}
