import { type Core, type NodeId, nodeId, type RequestId, type Shape } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { CoreSubscriber } from '../snapshot/core-record.ts';
import { testSystem } from '../testkit/index.ts';
import { defineCore } from './define-core.ts';
import { spawnGroup } from './spawn-group.ts';

/** Wraps each request in its own records before forwarding it, as protocol layers do. */
type Relay = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: { readonly nodes: readonly NodeId[] };
  Message: { readonly layer: { readonly batch: readonly unknown[] } };
  Request: { readonly message: unknown };
  Reply: 'passed on';
  Indication: unknown;
}>;
const relay: Core<Relay> = {
  name: 'relay',
  init: ({ nodes }) => ({ nodes }),
  step({ nodes }, event, out) {
    if (event.kind === 'message') out.indicate(event.message.layer.batch[0]);
    if (event.kind !== 'request') return;
    for (const to of nodes) out.send(to, { layer: { batch: [event.request.message] } });
    out.reply(event.id, 'passed on');
  },
};
const RelayNode = defineCore(import.meta, 'RelayNode', relay);

/** Grants a single key to one caller at a time. */
type Porter = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: { isOut: boolean; readonly waiting: RequestId[] };
  Request: 'take' | 'give back';
  Reply: 'taken';
}>;
const porter: Core<Porter> = {
  name: 'porter',
  init: () => ({ isOut: false, waiting: [] }),
  step(state, event, out) {
    if (event.kind !== 'request') return;
    if (event.request === 'give back') state.isOut = false;
    else if (event.id !== null) state.waiting.push(event.id);
    const next = state.isOut ? undefined : state.waiting.shift();
    if (next === undefined) return;
    state.isOut = true;
    out.reply(next, 'taken');
    // A repeated reply must not return the key.
    out.reply(next, 'taken');
  },
};
const PorterNode = defineCore(import.meta, 'PorterNode', porter, { unheard: (): Porter['Request'] => 'give back' });

/** Persists every value it is given, and fails on request. */
type Keeper = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  Durable: unknown[];
  State: { readonly kept: readonly unknown[] };
  Token: 'kept';
  Record: unknown;
  Request: { readonly keep: unknown } | 'fail' | 'all';
  Reply: readonly unknown[];
}>;
const keeper: Core<Keeper> = {
  name: 'keeper',
  init: (_, kept = []) => ({ kept }),
  fold: (durable = [], record) => [...durable, record],
  step({ kept }, event, out) {
    if (event.kind !== 'request') return;
    if (event.request === 'fail') throw new Error('told to fail');
    if (event.request === 'all') out.reply(event.id, kept);
    else out.persist('kept', event.request.keep);
  },
};
const KeeperNode = defineCore(import.meta, 'KeeperNode', keeper);

const Listener = defineActor(import.meta, 'RelayListener', {
  init: () => ({ told: 0 }),
  on: {
    indication(state, _told: Parameters<CoreSubscriber<Relay>['indication']>[0]) {
      state.told++;
    },
    told: (state) => state.told,
  },
});

const group = { group: 'g', members: { a: {}, b: {} }, options: {} };
const [a, b] = [nodeId('a'), nodeId('b')];

function nested(levels: number): unknown {
  let value: unknown = 'innermost';
  for (let level = 0; level < levels; level++) value = [value];
  return value;
}

describe('a request to a core', () => {
  it('is rejected before it reaches the core if it is too deep to be wrapped and forwarded', async () => {
    await using system = testSystem();
    const members = await spawnGroup(system, RelayNode, group);
    const member = members.get(a);
    const deep = { message: nested(498) };
    await expect(member?.ask.request(deep)).rejects.toMatchObject({ code: 'TROUPE_REFUSED' });
    member?.tell.request(deep);
    expect(await member?.ask.request({ message: nested(400) })).toBe('passed on');
    await system.settle();
    expect(system.deadLetters.list()).toMatchObject([{ kind: 'request', reason: 'overflow' }]);
    expect(await members.get(b)?.ask.status()).toMatchObject({ received: 1 });
  });
});

describe('an indication of a core', () => {
  it('reaches the other subscribers, and the core continues, if one mailbox rejects it', async () => {
    await using system = testSystem();
    const full = await system.spawn(Listener, undefined, { mailbox: { capacity: 1, overflow: 'fail' } });
    const other = await system.spawn(Listener);
    const member = (await spawnGroup(system, RelayNode, { ...group, members: { a: {} } })).get(a);
    for (const listener of [full, other]) member?.tell.subscribe(listener as never);
    for (let i = 0; i < 5; i++) member?.tell.request({ message: i });
    await system.settle();
    expect(await other.ask.told()).toBe(5);
    expect(await member?.ask.request({ message: 'later' })).toBe('passed on');
  });
});

describe('a resource that a core grants', () => {
  it('is returned if the caller has timed out', async () => {
    await using system = testSystem();
    const member = (await spawnGroup(system, PorterNode, { ...group, members: { a: {} } })).get(a);
    expect(await member?.ask.request('take')).toBe('taken');
    const late = expect(member?.ask.request('take', { timeout: 10 })).rejects.toThrow('timed out');
    await system.advance(100);
    await late;
    member?.tell.request('give back');
    expect(await member?.ask.request('take')).toBe('taken');
  });
});

describe('a value that a core persists', () => {
  it('survives a failure if it is of any sendable type', async () => {
    await using system = testSystem();
    const member = (await spawnGroup(system, KeeperNode, { ...group, members: { a: {} } })).get(a);
    const kept = [new Date(7), nested(300), await system.spawn(Listener)];
    for (const keep of kept) member?.tell.request({ keep });
    await system.settle();
    await expect(member?.ask.request('fail')).rejects.toThrow('told to fail');
    expect(await member?.ask.request('all')).toEqual(kept);
  });
});
