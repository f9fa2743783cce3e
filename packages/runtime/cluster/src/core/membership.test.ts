import { expect, it } from 'vitest';
import * as core from '../index.ts';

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
  const events: string[] = [];
  const out: core.MembershipEffects = {
    request: (id, proposal) => requests.push([id, proposal]),
    ...{ heartbeat: ignore, view: ignore, peerUp: ignore },
    peerDown: (incarnation, reason) => events.push(`${incarnation} ${reason}`),
    ended: (reason) => events.push(`ended: ${reason}`),
  };
  return {
    events,
    hear: (from: core.Member, view = 0) => core.onHeartbeat(state, { ...from, view, isLast: false }, out),
    setLog(number: number, members: readonly core.Member[]) {
      last = { position: number, view: { number, members } };
    },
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

it('ignores a replaced incarnation that returns, even while the log is down', () => {
  const a = processWith(member('a'), [member('b')]);
  a.tick(1);
  a.hear(member('b'));
  a.hear(member('b', 2));
  a.tick(2, 'down');
  a.hear(member('b'), 2);
  expect(a.events).toEqual(['b1 replaced']);
});

it('ignores an old incarnation that it has never met', () => {
  const a = processWith(member('a'), [member('b', 2)]);
  a.tick(1);
  a.hear(member('b', 2), 2);
  a.hear(member('b'), 1);
  expect(a.events).toEqual([]);
});

it('does not restore a dead incarnation over one that joined after the log was wiped', () => {
  const a = processWith(member('a'), [member('b'), member('c')]);
  a.tick(1);
  a.setLog(1, [member('b', 2)]);
  a.tick(1);
  expect([a.members(), a.viewNumbers()]).toEqual([
    ['a1', 'b2', 'c1'],
    [3, 3],
  ]);
});

it('takes its name back from a dead incarnation in a restored view, and gives it up to a live one', () => {
  const b = processWith(member('b', 2), []);
  b.tick(1);
  b.setLog(7, [member('b')]);
  b.hear(member('a'), 7);
  b.tick(EVICT_TICKS + 2);
  expect([b.members(), b.events.filter((event) => event.startsWith('ended'))]).toEqual([['b2'], []]);
  b.setLog(9, [member('b', 3)]);
  b.hear(member('b', 3), 9);
  b.tick(1);
  expect(b.events.at(-1)).toBe('ended: replaced');
});
