import { expect, it } from 'vitest';
import * as core from './index.ts';

const EVICT_TICKS = 4;
const member = (process: string, life = 1): core.Member => ({
  process,
  incarnation: `${process}${life}`,
  version: '',
  nodes: [],
});

/** Runs one process against a log that starts with these members. Each tick settles its requests. */
function processWith(self: core.Member, members: readonly core.Member[]) {
  const state = core.createMembership(self, EVICT_TICKS);
  let last: core.LogEntry = { position: 1, view: { number: 1, members } };
  const requests: [number, core.LogEntry | undefined][] = [];
  const ignore = (): void => {};
  const out: core.MembershipEffects = {
    request: (id, proposal) => requests.push([id, proposal]),
    ...{ heartbeat: ignore, view: ignore, peerUp: ignore, peerDown: ignore, ended: ignore },
  };
  return {
    hear: (from: core.Member) => core.onHeartbeat(state, { ...from, view: 0, isLast: false }, out),
    members: () => last.view.members.map(({ incarnation }) => incarnation),
    viewNumbers: () => [state.view.number, last.view.number],
    tick(count: number, log: 'up' | 'down' | 'loses results of appends' = 'up') {
      for (let tick = 0; tick < count; tick++) {
        core.onTick(state, out);
        for (let next = requests.shift(); next !== undefined; next = requests.shift()) {
          const [id, proposal] = next;
          if (log !== 'down' && proposal?.position === last.position)
            last = { ...proposal, position: last.position + 1 };
          const isAnswered = log === 'up' || (log !== 'down' && proposal === undefined);
          core.onLogResult(state, id, isAnswered ? last : undefined, out);
        }
      }
    },
  };
}

it('joins after a full restart without waiting for the dead members, and evicts them later (cluster-4)', () => {
  const a = processWith(member('a', 2), [member('a'), member('b')]);
  a.tick(1);
  expect(a.members()).toEqual(['a2', 'b1']);
  a.tick(EVICT_TICKS + 1);
  expect(a.members()).toEqual(['a2']);
});

it('keeps a member whose event loop is repeatedly blocked for less than the limit (cluster-3)', () => {
  const a = processWith(member('a'), [member('b')]);
  for (let round = 0; round < 5; round++) {
    a.hear(member('b'));
    a.tick(EVICT_TICKS);
  }
  expect(a.members()).toEqual(['a1', 'b1']);
  a.tick(1);
  expect(a.members()).toEqual(['a1']);
});

it('gives every member the full time again after the log was unreachable (cluster-3)', () => {
  const a = processWith(member('a'), [member('b')]);
  a.tick(EVICT_TICKS);
  a.tick(100, 'down');
  a.tick(EVICT_TICKS - 1);
  expect(a.members()).toEqual(['a1', 'b1']);
});

it('reads the log again after an append whose result was lost', () => {
  const a = processWith(member('a'), [member('b')]);
  a.tick(EVICT_TICKS + 1);
  a.tick(1, 'loses results of appends');
  expect(a.viewNumbers()).toEqual([2, 3]);
  a.hear(member('b'));
  a.tick(1);
  expect(a.viewNumbers()).toEqual([3, 3]);
});
