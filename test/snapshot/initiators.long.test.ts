/** Snapshots started by actors on any node, including concurrent ones and one whose initiator crashes. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createSystem, isTroupeError } from 'troupe';
import { decodeSnapshot } from 'troupe/snapshot';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { BRANCHES, bank, settle, TOTAL, VAULTS } from './bank.ts';
import { Keeper } from './fixtures/keeper.ts';
import { Photographer } from './fixtures/photographer.ts';
import { isConsistent, totalOf } from './money.ts';

describe('a snapshot that an actor takes', () => {
  it('conserves the money of a running bank during concurrent snapshots', async () => {
    await using system = await createSystem({ nodes: 2, clock: 'vector' });
    const branches = await bank(system, system.nodes, false);
    const photographers = await Promise.all(
      system.nodes.map((node) => system.spawn(Photographer, undefined, { node, name: `photographer of ${node}` })),
    );
    for (const branch of branches) branch.tell.start(1_000_000_000);
    const ids = new Set<string>();
    for (let left = 15; left > 0; left--) {
      const taken = await Promise.all([
        system.snapshot(),
        ...photographers.map(async (photographer) => {
          // The lane to its node is full of payments.
          await photographer.room();
          return decodeSnapshot(await photographer.ask.take(undefined, { timeout: 60_000 }));
        }),
      ]);
      for (const snapshot of taken) {
        const { id, nodes, suspended } = snapshot;
        ids.add(id);
        expect(nodes.map(({ name }) => name)).toEqual(['main', 'n1', 'n2']);
        const actors = snapshot.actors.filter(({ definition }) => !definition.endsWith('#Photographer'));
        expect(actors).toHaveLength(BRANCHES + VAULTS);
        expect(actors.every(({ parent }) => parent === undefined)).toBe(true);
        expect(totalOf({ ...snapshot, actors })).toBe(TOTAL);
        expect(isConsistent({ ...snapshot, actors })).toBe(true);
        // The actor that awaits a snapshot is suspended in it.
        const [initiator] = id.split('/');
        const own = suspended.some(({ actor }) => actor === `${initiator}/photographer of ${initiator}`);
        if (initiator !== 'main') expect(own).toBe(true);
      }
    }
    expect(ids.size).toBe(15 * 4);
    await Promise.all(photographers.map((photographer) => system.stop(photographer)));
    expect(await settle(system, branches)).toBe(TOTAL);
  });

  it('fails with its node and leaves nothing behind on other nodes', async () => {
    await using system = await createSystem({ nodes: 2, logLevel: 'fatal' });
    const keeper = await system.spawn(Keeper, undefined, { node: 'n2' });
    const photographer = await system.spawn(Photographer, undefined, { node: 'n1' });
    const folder = testDirectory();
    for (let round = 1; round <= 3; round++) {
      // n2 does not read its marker before n1 is killed.
      const mayGoOn = join(folder, `${round}`);
      keeper.tell.blockUntil(mayGoOn);
      await until(() => system.counters().get('n2')?.begun === round);
      const end = photographer.ask.take().then(() => 'taken', codeOf);
      await new Promise((resolve) => setTimeout(resolve, 50));
      await system.kill('n1');
      expect(await end).toBe('TROUPE_NODE_DOWN');
      await writeFile(mayGoOn, '');
      await system.whenUp('n1');
    }
    // These wait until the actors of n1 have restarted.
    const taken = await Promise.all(Array.from({ length: 8 }, () => system.snapshot()));
    expect(taken.map(({ actors }) => actors.length)).toEqual(Array(8).fill(2));
    // The new incarnation of the node does not reuse a snapshot id.
    expect(decodeSnapshot(await photographer.ask.take()).actors).toHaveLength(2);
  });

  it('validates options as system.snapshot does', async () => {
    await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
    const photographer = await system.spawn(Photographer, undefined, { node: 'n1' });
    expect(await photographer.ask.takeOddly({ timeout: -1 }).catch(codeOf)).toBe('TROUPE_OPTION_INVALID');
    expect(await photographer.ask.takeOddly(5).catch(codeOf)).toBe('TROUPE_OPTION_INVALID');
  });
});

const codeOf = (error: unknown): unknown => (isTroupeError(error) ? error.code : error);
