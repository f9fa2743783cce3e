import { expect, it, vi } from 'vitest';
import type { Member } from './member.ts';
import { changeViewIfNeeded } from './view-change.ts';

it.each([
  [0, false],
  [2_000, true],
])('%i ms after its start, a member changes the view without a peer that only others see: %s', async (now, changes) => {
  const prepare = vi.fn(async () => undefined);
  const refOf = (id: string, peers: string[]) =>
    [id, { ask: { prepare, probe: async () => ({ id, peers, promised: 0 }) } }] as const;
  const member = {
    id: 'a',
    startedAt: 0,
    host: { now: () => now, detached: (work: () => unknown) => work() },
    settings: { isClustered: true, quorumTimeout: 2_000, voters: [] },
    directory: { refs: new Map([refOf('a', ['a', 'c']), refOf('c', ['a', 'b', 'c'])]) },
    status: () => ({}),
    isQuorum: () => true,
  };
  await changeViewIfNeeded(member as unknown as Member);
  expect(prepare.mock.calls.length > 0).toBe(changes);
});
