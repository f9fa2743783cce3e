import * as util from 'node:util';
import { valueInspector } from '@troupe/codec';
import { expect, test } from 'vitest';
import { CHILD_DEFAULTS } from '../supervision/policy.ts';
import { ActorAddress } from './actor-address.ts';
import { actorSnapshot } from './actor-snapshot.fixture.ts';
import { mustBeSnapshot } from './check-snapshot.ts';
import { recordedOf } from './record-value.ts';
import { originOf, snapshotOf } from './recorded-snapshot.ts';
import { type ActorSnapshot, SYSTEM_SNAPSHOT_VERSION, type SystemSnapshot } from './system-snapshot.ts';

const inspector = valueInspector(util);
/** More definitions than fit in the packed form of a ref. */
const KEYS = Array.from({ length: 300 }, (_, at) => `file:///actors.ts#A${String(at).padStart(3, '0')}`);
const at = (node: string, id: number, key = 0, name?: string): ActorAddress =>
  new ActorAddress(node, id, KEYS[key] as string, name);

const plain = (node: string, id: number): ActorSnapshot => actorSnapshot({ node, id, definition: KEYS[0] as string });

const ADDRESSES = [at('n1', 1), at('n2', 2 ** 32 - 2, 255), at('n2', 7, 256), at('n1', 3, 299, 'three')];
const MESSAGE = { kind: 'say', payload: ADDRESSES, sender: at('n2', 5), wants: 'an answer', ask: 7 } as const;
const full: ActorSnapshot = {
  ...plain('n1', 9),
  name: 'nine',
  parent: at('n2', 4),
  argument: [undefined, -0],
  state: { refs: ADDRESSES },
  hasFailed: true,
  behaviours: ['open'],
  signals: [{ signal: 'started', payload: undefined }],
  mailbox: [MESSAGE],
  stash: [{ kind: 'say', payload: 1, sender: undefined, wants: 'nothing' }],
  timers: [{ name: 'tick', left: 1.5, period: undefined, kind: 'say', payload: 1 }],
  links: [at('n2', 8)],
  monitors: [at('n2', 8), at('n1', 1)],
  offers: ['key'],
  topics: [{ topic: 'news', kind: 'say' }],
  policy: { ...CHILD_DEFAULTS, restart: 'permanent' },
  overflow: { capacity: 3, rules: ['fail', 'block'] },
  suspended: 'it awaits',
  serving: MESSAGE,
  asks: [{ ask: 2 ** 40, target: at('n2', 5), kind: 'say', left: undefined }],
};
const snapshot: SystemSnapshot = {
  kind: 'system-snapshot',
  version: SYSTEM_SNAPSHOT_VERSION,
  id: 'main/1',
  takenAt: 17,
  nodes: ['main', 'n1', 'n2'].map((name) => ({ name, lastId: 10, stamp: undefined })),
  definitions: KEYS.map((key) => ({ key, kinds: ['say'], streams: [] })),
  actors: [plain('n1', 1), full, plain('n2', 5)],
  channels: [
    {
      from: 'n1',
      to: 'n2',
      lane: 'messages',
      messages: [{ type: 'message', to: at('n2', 5), ...MESSAGE }],
    },
    {
      from: 'n1',
      to: 'n2',
      lane: 'answers',
      messages: [
        { type: 'answer', from: at('n1', 9, 0, 'nine'), to: at('n2', 5), kind: 'say', value: ADDRESSES, ask: 8 },
        { type: 'cancellation', ask: 9 },
        { type: 'control', op: 'link', message: { op: 'link', from: at('n1', 9), to: at('n2', 5) } },
      ],
    },
  ],
  suspended: [{ actor: 'n1/nine', node: 'n1', id: 9, why: 'it awaits' }],
};

test('a snapshot built by the application survives encoding and decoding', () => {
  expect(snapshotOf(recordedOf(snapshot, inspector))).toEqual(mustBeSnapshot(snapshot));
});

test('a recorded snapshot is not encoded again if its contents were never accessed', () => {
  const recorded = recordedOf(snapshot, inspector);
  const read = snapshotOf(recorded);
  expect(originOf(read)).toBe(recorded);
  expect(recordedOf(read, inspector)).toBe(recorded);
  expect(recordedOf({ ...read }, inspector)).not.toBe(recorded);
});

test('changes to an accessed snapshot are encoded, along with refs to a node that had exited', () => {
  const gone = at('n2', 7);
  const nodes = snapshot.nodes.slice(0, 2);
  const actor = { ...plain('n1', 1), state: { coins: 1, gone } };
  const recorded = recordedOf({ ...snapshot, actors: [actor], channels: [], suspended: [] }, inspector);
  const read = snapshotOf({ ...recorded, nodes: recorded.nodes.slice(0, nodes.length) });
  (read.actors[0]?.state as { coins: number }).coins = 2;
  expect(snapshotOf(recordedOf(read, inspector))).toMatchObject({ nodes, actors: [{ state: { coins: 2, gone } }] });
});

test.each([
  ['a node', new ActorAddress('elsewhere', 1, KEYS[0] as string, undefined), 'node elsewhere'],
  ['a definition', new ActorAddress('n1', 1, 'file:///other.ts#Other', undefined), 'other.ts#Other'],
])('an address of %s that is not in the snapshot is rejected with its path', (_, address, named) => {
  const changed = { ...snapshot, actors: [{ ...plain('n1', 1), state: { friends: [address] } }], suspended: [] };
  expect(() => recordedOf(changed, inspector)).toThrow(
    expect.objectContaining({
      code: 'TROUPE_VALUE_REFUSED',
      message: expect.stringMatching(new RegExp(`actor\\.state\\.friends\\[0\\].*${named}|${named}.*state`, 's')),
    }),
  );
});
