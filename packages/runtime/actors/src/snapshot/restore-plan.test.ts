import { expect, test } from 'vitest';
import { CHILD_DEFAULTS } from '../supervision/policy.ts';
import { ActorAddress } from './actor-address.ts';
import { actorSnapshot } from './actor-snapshot.fixture.ts';
import { mustBeSnapshot } from './check-snapshot.ts';
import { type Body, restorePlan } from './restore-plan.ts';
import {
  type ActorSnapshot,
  type MessageSnapshot,
  SYSTEM_SNAPSHOT_VERSION,
  type SystemSnapshot,
} from './system-snapshot.ts';

const KEY = 'file:///actors.ts#Actor';
const at = (node: string, id: number): ActorAddress => new ActorAddress(node, id, KEY, undefined);
const asked = (sender: ActorAddress, ask: number): MessageSnapshot => ({
  kind: 'ask',
  payload: ask,
  sender,
  wants: 'an answer',
  ask,
});

const actor = (node: string, id: number, more: Partial<ActorSnapshot> = {}): ActorSnapshot =>
  actorSnapshot({ node, id, definition: KEY, ...more });

const snapshotOf = (actors: readonly ActorSnapshot[], channels: SystemSnapshot['channels'] = []): SystemSnapshot =>
  mustBeSnapshot({
    kind: 'system-snapshot',
    version: SYSTEM_SNAPSHOT_VERSION,
    id: 'main/1',
    takenAt: 0,
    nodes: ['main', 'n1'].map((name) => ({ name, lastId: 9, stamp: undefined })),
    definitions: [{ key: KEY, kinds: ['ask'], streams: [] }],
    actors,
    channels,
    suspended: [],
  });

const planOf = (snapshot: SystemSnapshot) => restorePlan({ nodes: { all: ['main', 'n1'] } } as never, 1, snapshot);
const bodyOf = (snapshot: SystemSnapshot, node: number, id: number): Body =>
  planOf(snapshot).nodes[node]?.records.find((record) => record.record === 'actor' && record.id === id) as Body;

const resentIn = (snapshot: SystemSnapshot) =>
  planOf(snapshot).nodes[1]?.records.filter(({ record }) => record === 'resent');

test('a supervisor is reported if the snapshot lacks the order of its children on several nodes', () => {
  const parent = at('main', 2);
  const snapshot = snapshotOf([actor('main', 2), actor('main', 3, { parent }), actor('n1', 1, { parent })]);
  expect(planOf(snapshot).unordered).toEqual(['main/Actor#2']);
  expect(planOf({ ...snapshot, details: [{ node: 'n1', id: 1, start: [0, 0] }] }).unordered).toEqual([]);
});

test('an actor whose supervisor is missing is not restored, nor are its descendants', () => {
  const plan = planOf(
    snapshotOf([
      actor('n1', 2),
      actor('n1', 3, { parent: at('n1', 2) }),
      actor('n1', 5, { parent: at('n1', 4) }),
      actor('main', 6, { parent: at('n1', 5) }),
    ]),
  );
  expect(plan.orphans).toEqual(['n1/5', 'main/6']);
  expect(plan.nodes.map(({ heads }) => heads.map(({ id }) => id))).toEqual([[], [2, 3]]);
  // The main node gets a record for the top-level actor on another node.
  expect(plan.nodes[0]?.records).toMatchObject([{ record: 'child', parent: 1, node: 1, id: 2 }]);
});

test('actors that supervise each other in a cycle are not restored, and planning terminates', () => {
  const ring = snapshotOf([actor('n1', 2, { parent: at('n1', 3) }), actor('n1', 3, { parent: at('n1', 2) })]);
  expect(planOf(ring).orphans).toEqual(['n1/2', 'n1/3']);
});

test('the unstarted asks of an interrupted handler are withdrawn, wherever they are', () => {
  const asker = at('n1', 2);
  const target = at('main', 3);
  const asks = [11, 12, 13, 14].map((ask) => ({ ask, target, kind: 'ask', left: undefined }));
  const serving: MessageSnapshot = { kind: 'ask', payload: 0, sender: undefined, wants: 'nothing' };
  const snapshot = snapshotOf(
    [
      actor('n1', 2, { suspended: 'it awaits', serving, asks }),
      actor('main', 3, { stash: [asked(asker, 11)], mailbox: [asked(at('n1', 7), 15)] }),
    ],
    [
      { from: 'n1', to: 'main', lane: 'messages', messages: [{ type: 'message', to: target, ...asked(asker, 13) }] },
      {
        from: 'main',
        to: 'n1',
        lane: 'answers',
        messages: [{ type: 'answer', from: target, to: asker, kind: 'ask', value: 42, ask: 14 }],
      },
      // This ask has timed out, and its caller has not been notified yet.
      { from: 'n1', to: 'main', lane: 'answers', messages: [{ type: 'cancellation', ask: 12 }] },
    ],
  );
  expect(bodyOf(snapshot, 1, 2).interrupted?.asks.map(({ progress, answer }) => [progress, answer])).toEqual([
    ['not begun', undefined],
    ['begun', undefined],
    ['not begun', undefined],
    ['answered', 42],
  ]);
  // The ask from another caller is still handled, although its reply is discarded.
  const { mailbox, stash } = bodyOf(snapshot, 0, 3);
  expect([...stash, ...mailbox].map((message) => (message as MessageSnapshot).payload)).toEqual([15]);
  expect(resentIn(snapshot)).toEqual([]);
});

test('an ask whose cancellation was in flight is not handled, wherever it is queued', () => {
  const [asker, target] = [at('n1', 2), at('main', 3)];
  const snapshot = snapshotOf(
    [actor('n1', 2), actor('main', 3, { mailbox: [asked(asker, 11), asked(asker, 12)] })],
    [
      {
        from: 'n1',
        to: 'main',
        lane: 'messages',
        messages: [13, 14].map((ask) => ({ type: 'message', to: target, ...asked(asker, ask) })),
      },
      {
        from: 'n1',
        to: 'main',
        lane: 'answers',
        messages: [12, 13].map((ask) => ({ type: 'cancellation', ask })),
      },
    ],
  );
  expect(bodyOf(snapshot, 0, 3).mailbox.map((message) => (message as MessageSnapshot).payload)).toEqual([11]);
  expect(resentIn(snapshot)).toMatchObject([{ message: { payload: 14 } }]);
});

test('a failed actor is restarted unless its permanent stop was in flight to or from its supervisor', () => {
  const control = (from: string, to: string, op: string, id: number): SystemSnapshot['channels'][number] => ({
    ...{ from, to, lane: 'answers' },
    messages: [{ type: 'control', op, message: { op, id, reason: { kind: 'error', error: undefined } } }],
  });
  const temporary = { ...CHILD_DEFAULTS, restart: 'temporary' } as const;
  const snapshot = snapshotOf(
    [actor('n1', 2, { policy: temporary }), actor('n1', 3), actor('n1', 4)],
    [
      control('n1', 'main', 'child-ended', 2),
      control('n1', 'main', 'child-ended', 3),
      control('main', 'n1', 'child-discard', 4),
    ],
  );
  expect([2, 3, 4].map((id) => bodyOf(snapshot, 1, id).hasStoppedPermanently)).toEqual([true, false, true]);
  expect(resentIn(snapshot)).toMatchObject([{ message: { op: 'child-ended', message: { id: 2 } } }]);
});
