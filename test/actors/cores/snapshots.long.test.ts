/** Global snapshots of a group under full load must conserve the total amount of money. */

import { createSystem, spawnGroup } from 'troupe';
import {
  decodeGlobalSnapshot,
  encodeSnapshot,
  type GlobalSnapshot,
  messagesInFlight,
  type SnapshotReply,
} from 'troupe/snapshot';
import { expect, it } from 'vitest';
import { SILENT } from '../hosts.ts';
import { Aliased, type Coin, Purse, type PurseState } from './fixtures/purses.ts';
import { onEveryHost } from './stage.ts';

type Snapshot = GlobalSnapshot<PurseState, Coin>;

const IDS = ['n1', 'n2', 'n3', 'n4'];
const COINS = 1_000;
/** The number of coins in flight per member. */
const MOVING = 200;
const SNAPSHOTS = 40;
const TIMEOUT = { timeout: 60_000 };

/** Starts a system and a group, optionally from a snapshot. */
async function purses(host: 'threads' | 'inline', definition: typeof Purse, restore?: Snapshot) {
  const nodes = host === 'inline' ? 'inline' : IDS.length;
  const system = await createSystem({ nodes, logger: SILENT, handleSigterm: false });
  const members = Object.fromEntries(IDS.map((id) => [id, { node: host === 'inline' ? 'main' : id }]));
  const options = { coins: COINS, ...(restore && { restore }) };
  const group = [...(await spawnGroup(system, definition, { group: 'purses', members, options })).values()];
  return { group, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
}

async function takenBy(member: Awaited<ReturnType<typeof purses>>['group'][number] | undefined): Promise<Snapshot> {
  const reply = await member?.ask.request({ kind: 'take-global-snapshot' }, TIMEOUT);
  expect(reply?.kind).toBe('global-snapshot');
  return (reply as SnapshotReply<PurseState, Coin> & { readonly snapshot: Snapshot }).snapshot;
}

/**
 * Returns the snapshots of each initiator. Each takes its own in sequence, and the four initiators run concurrently.
 */
async function snapshotsOf(host: 'threads' | 'inline', definition: typeof Purse): Promise<Snapshot[][]> {
  await using running = await purses(host, definition);
  const { group } = running;
  for (const member of group) await member.ask.request({ kind: 'pay', coins: MOVING }, TIMEOUT);
  return await Promise.all(
    group.map(async (member) => {
      const taken: Snapshot[] = [];
      while (taken.length < SNAPSHOTS) taken.push(await takenBy(member));
      return taken;
    }),
  );
}

const sum = ({ parts }: Snapshot, of: (state: PurseState) => number): number =>
  parts.reduce((total, { core }) => total + of(core.state), 0);
const inPurses = (snapshot: Snapshot): number => sum(snapshot, ({ coins }) => coins);
const inFlight = (snapshot: Snapshot): number => messagesInFlight(snapshot).length;
const totalsOf = (snapshots: readonly Snapshot[]): Set<number> =>
  new Set(snapshots.map((snapshot) => inPurses(snapshot) + inFlight(snapshot)));

onEveryHost((host) => {
  it('conserve the total while coins circulate, with four concurrent initiators', async () => {
    const taken = await snapshotsOf(host, Purse);
    const snapshots = taken.flat();
    expect(totalsOf(snapshots)).toEqual(new Set([IDS.length * COINS]));
    expect(new Set(snapshots.map(({ id }) => id)).size).toBe(IDS.length * SNAPSHOTS);
    // Check that there really was load: coins were in flight, balances changed, and many coins moved.
    expect(snapshots.filter((snapshot) => inFlight(snapshot) > 0).length).toBeGreaterThan(snapshots.length / 2);
    expect(new Set(snapshots.map(inPurses)).size).toBeGreaterThan(10);
    for (const own of taken) {
      const [first, last] = [own[0] as Snapshot, own.at(-1) as Snapshot];
      const passed = sum(last, (state) => state.passed) - sum(first, (state) => state.passed);
      expect(passed).toBeGreaterThan(IDS.length * MOVING);
    }
  });

  it('can be restored by a fresh group, including the coins in flight', async () => {
    const taken = (await snapshotsOf(host, Purse)).flat().find((snapshot) => inFlight(snapshot) > 0) as Snapshot;
    const restore = decodeGlobalSnapshot<PurseState, Coin>(encodeSnapshot(taken));
    await using running = await purses(host, Purse, restore);
    const later = [await takenBy(running.group[0]), await takenBy(running.group[1]), await takenBy(running.group[2])];
    expect(totalsOf(later)).toEqual(new Set([IDS.length * COINS]));
    expect(sum(later[2] as Snapshot, ({ passed }) => passed)).toBeGreaterThan(sum(taken, ({ passed }) => passed));
  });

  it('do not conserve the total if the recorded state is not copied', async () => {
    expect(totalsOf((await snapshotsOf(host, Aliased)).flat()).size).toBeGreaterThan(1);
  });
});
