/** `encodeSnapshot` rejects exactly the snapshots that a restore would reject. */
import { setImmediate } from 'node:timers/promises';
import { createSystem, type System, type SystemSnapshot } from 'troupe';
import { decodeSnapshot, encodeSnapshot } from 'troupe/snapshot';
import { describe, expect, it } from 'vitest';
import { SILENT } from '../actors/hosts.ts';
import { Resumer, Sleeper } from './fixtures/archive.ts';

const OPTIONS = { nodes: 'inline', logger: SILENT, handleSigterm: false } as const;
const SPAWN = { name: 'a', shutdown: 'kill' } as const;
const ALLOW = { allowSuspended: true };

const CASES: [string, why: string | undefined, (system: System) => Promise<unknown>][] = [
  ['is idle', undefined, (system) => system.spawn(Sleeper, undefined, SPAWN)],
  ['awaits and has resume', undefined, async (system) => (await system.spawn(Resumer, undefined, SPAWN)).tell.await()],
  ['awaits', 'it awaits', async (system) => (await system.spawn(Sleeper, undefined, SPAWN)).tell.await()],
  ['left work', 'it did not await', async (system) => (await system.spawn(Sleeper, undefined, SPAWN)).tell.leave()],
  [
    'streams',
    'it streams',
    async (system) => (await system.spawn(Sleeper, undefined, SPAWN)).stream.stream()[Symbol.asyncIterator]().next(),
  ],
];

const FORMS: Record<string, (snapshot: SystemSnapshot) => SystemSnapshot> = {
  'as it was taken': (snapshot) => snapshot,
  copied: (snapshot) => ({ ...snapshot }),
  decoded: (snapshot) => decodeSnapshot(encodeSnapshot(snapshot, ALLOW)),
  'copied and decoded': (snapshot) => decodeSnapshot(encodeSnapshot({ ...snapshot }, ALLOW)),
};

const outcomeOf = (act: () => unknown): Promise<unknown> =>
  Promise.try(act).then(
    () => undefined,
    ({ code, data }) => [code, data.why],
  );

describe.each(CASES)('the snapshot of an actor that %s', (_, why, begin) => {
  it.each(Object.entries(FORMS))('is saved only if it can be restored, %s', async (_, form) => {
    await using original = await createSystem(OPTIONS);
    await begin(original);
    await setImmediate();
    const restore = form(await original.snapshot());
    const expected = why && ['TROUPE_SNAPSHOT_SUSPENDED', [why]];
    expect(await outcomeOf(() => encodeSnapshot(restore))).toEqual(expected);
    expect(await outcomeOf(async () => (await createSystem({ ...OPTIONS, restore }))[Symbol.asyncDispose]())).toEqual(
      expected,
    );
  });
});

it('saves a snapshot from which the application has removed the suspended actor', async () => {
  await using system = await createSystem(OPTIONS);
  (await system.spawn(Sleeper, undefined, SPAWN)).tell.await();
  await setImmediate();
  const snapshot = await system.snapshot();
  expect(() => encodeSnapshot(snapshot)).toThrow(/main\/a.* \(it awaits\).*whenIdle.*allowSuspended/);
  expect(decodeSnapshot(encodeSnapshot({ ...snapshot, actors: [] })).actors).toEqual([]);
});
