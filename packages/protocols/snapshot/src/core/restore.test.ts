import { type Core, type NodeId, nodeId, type Shape, type Ticks } from '@troupe/protocol';
import { TestNetwork } from '@troupe/protocol/testing';
import { describe, expect, it, test } from 'vitest';
import { type GlobalSnapshot, messagesInFlight } from './global-snapshot.ts';
import { core, network, TAKE, type Taken, takenBy, tokensIn } from './passing.fixture.ts';
import type { SnapshotReply } from './state.ts';
import { withSnapshots } from './with-snapshots.ts';

function takenAt(seed: number, at: number): Taken {
  const system = network(seed);
  system.after(at, () => system.request(nodeId('n2'), TAKE));
  system.run(100);
  return takenBy(system)[0] as Taken;
}

describe('a restored snapshot', () => {
  it('resumes in a new system, including the messages that were in flight', () => {
    let inFlight = 0;
    for (let seed = 0; seed < 100; seed++) {
      const restore = takenAt(seed, 40 + (seed % 7));
      inFlight += messagesInFlight(restore).length;
      const rounds = restore.parts.map(({ core: { state } }) => state.rounds);
      const second = network(seed + 1_000, { restore });
      // An immediate second snapshot must include the resent messages that have not arrived yet.
      second.after(0, () => second.request(nodeId('n1'), TAKE));
      second.after(60, () => second.request(nodeId('n1'), TAKE));
      second.run(200);
      const again = takenBy(second);
      expect(again.map(tokensIn)).toEqual([1, 1]);
      const later = (again[1] as Taken).parts.map(({ core: { state } }) => state.rounds);
      expect(later.every((count, index) => count >= (rounds[index] as number))).toBe(true);
      expect(later.reduce((sum, count) => sum + count)).toBeGreaterThan(rounds.reduce((sum, count) => sum + count));
    }
    expect(inFlight).toBeGreaterThan(10);
  });

  it('is applied only once: a node that restarts does not restore it again', () => {
    for (let seed = 0; seed < 100; seed++) {
      const system = network(seed + 1_000, { restore: takenAt(seed, 40) });
      // Do not restart the first node, because it would create a new token.
      for (const id of system.ids.slice(1)) {
        system.after(20, () => system.crash(id));
        system.after(21, () => system.restart(id));
      }
      system.after(60, () => system.request(nodeId('n1'), TAKE));
      system.run(100);
      expect(takenBy(system).map(tokensIn)[0]).toBeLessThanOrEqual(1);
    }
  });

  it('must match the version, the core and the nodes', () => {
    const taken = takenAt(1, 10);
    const [n1, n2, n3, n4] = taken.parts.map(({ node }) => node) as [NodeId, NodeId, NodeId, NodeId];
    const restoring = (restore: object, nodes = [n1, n2, n3, n4], more = {}) => {
      const options = { self: n1, nodes, restore: { ...taken, ...restore }, ...more };
      return () => core.init(options, undefined);
    };
    expect(restoring({})).not.toThrow();
    expect(restoring({ version: 1 })).toThrow('Expected a snapshot of version 2 to restore, got 1');
    expect(restoring({ core: 'paxos' })).toThrow(`Expected a snapshot of the core 'passing' to restore, got "paxos"`);
    expect(restoring({}, [n1, n2])).toThrow('Expected a snapshot of the nodes n1, n2 to restore, got "n1, n2, n3, n4"');
    expect(restoring({ parts: taken.parts.slice(1) })).toThrow('got "n2, n3, n4"');
    const toFirst = { channels: taken.parts.map(({ node }) => ({ from: node, to: n1 })) };
    const waiting = (held: readonly object[]) => ({
      parts: taken.parts.map((part) => ({ ...part, channels: [], core: { ...part.core, held } })),
    });
    expect(restoring(waiting([]), undefined, toFirst)).not.toThrow();
    expect(restoring(waiting([{ to: n2, message: 1, after: 'x' }]), undefined, toFirst)).toThrow('options.channels');
    const refused = expect.objectContaining({ code: 'TROUPE_CORE_OPTIONS' });
    for (const restore of [
      null,
      5,
      { version: 2 },
      { ...taken, parts: undefined },
      { ...taken, parts: [{ node: n1 }] },
    ])
      expect(() => core.init({ self: n1, nodes: [n1, n2, n3, n4], restore: restore as never }, undefined)).toThrow(
        refused,
      );
  });
});

/** A core whose durable state is the sum of its records. */
type Summing = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: { sum: number };
  Durable: number;
  Record: number;
  Token: 'sum';
  Request: number;
}>;

const summing: Core<Summing> = {
  name: 'summing',
  init: (_options, sum = 0) => ({ sum }),
  fold: (sum = 0, record) => sum + record,
  step(state, event, out) {
    if (event.kind !== 'request') return;
    state.sum += event.request;
    out.persist('sum', event.request);
  },
};

test('the restored durable state is persisted before later records, even if its first write fails', () => {
  const summed = withSnapshots(summing);
  const n1 = nodeId('n1');
  const core = { state: { sum: 100 }, timers: [], durable: 100, persists: [], failed: [], held: [] };
  const restore = { version: 2, id: 'x', core: 'summing', initiator: n1, parts: [{ node: n1, core, channels: [] }] };
  const state = summed.init({ self: n1, nodes: [n1], restore: restore as GlobalSnapshot }, undefined);
  type Written = { readonly token: never; readonly record: Parameters<NonNullable<typeof summed.fold>>[1] };
  const written: Written[] = [];
  const out = { persist: (token: never, record: never) => written.push({ token, record }) } as never;
  const tell = (event: object) => summed.step(state, { now: 0 as Ticks, ...event } as never, out);
  const durable: Written['record'][] = [];
  const onDisk = () =>
    durable.reduce<{ core: number } | undefined>((sum, record) => summed.fold?.(sum, record), undefined);
  tell({ kind: 'start', restarted: false });
  tell({ kind: 'request', id: 1, request: 1 });
  tell({ kind: 'persist-failed', token: written.shift()?.token, reason: 'full' });
  tell({ kind: 'request', id: 2, request: 2 });
  for (const sum of [100, 101, 103]) {
    const { token, record } = written.shift() as Written;
    durable.push(record);
    tell({ kind: 'persisted', token });
    expect([onDisk()?.core, state.durable]).toEqual([sum, sum]);
  }
  expect(written).toEqual([]);
});

/** On each request, sends a message that depends on its vote being durable. */
type Voting = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: { readonly self: NodeId };
  Message: 'voted';
  Token: 'vote';
  Record: 'vote';
  Durable: 'vote';
  Request: 'say so';
}>;

const voting: Core<Voting> = {
  name: 'voting',
  init: ({ self }) => ({ self }),
  fold: (_vote, record) => record,
  step({ self }, event, out) {
    if (event.kind === 'start') out.persist('vote', 'vote');
    if (event.kind === 'request') out.send(self, 'voted', 'vote');
  },
};

test('a restored node still drops sends that depend on a persist that had failed', () => {
  const voted = withSnapshots(voting);
  const self = nodeId('n1');
  const live = (restore?: GlobalSnapshot) => {
    const state = voted.init({ self, nodes: [self], ...(restore && { restore }) }, undefined);
    const seen = { sent: [] as { readonly kind: string }[], tokens: [] as unknown[], replies: [] as unknown[] };
    const out = {
      send: (_to: NodeId, message: never) => seen.sent.push(message),
      persist: (token: unknown) => seen.tokens.push(token),
      reply: (_id: unknown, reply: unknown) => seen.replies.push(reply),
      setTimer() {},
      cancelTimer() {},
      ignore() {},
    } as never;
    const tell = (event: object) => voted.step(state, { now: 0 as Ticks, ...event } as never, out);
    tell({ kind: 'start', restarted: false });
    return { ...seen, tell };
  };
  const first = live();
  first.tell({ kind: 'persist-failed', token: first.tokens[0], reason: 'full' });
  first.tell({ kind: 'request', id: 1, request: TAKE });
  for (const message of first.sent) first.tell({ kind: 'message', from: self, message });
  const { snapshot } = first.replies[0] as { readonly snapshot: GlobalSnapshot };
  for (const { sent, tell } of [first, live(snapshot)]) {
    tell({ kind: 'request', id: 2, request: 'say so' });
    expect(sent.filter(({ kind }) => kind === 'payload')).toEqual([]);
  }
});

/** One node sends consecutive numbers to the others, which store what they receive. */
type Counting = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: { readonly to: readonly NodeId[]; said: number; heard: number[] };
  Message: number;
  Timer: 'go on';
  Durable: number;
  Record: number;
  Token: 'said';
}>;

const counting: Core<Counting> = {
  name: 'counting',
  init: ({ self, nodes }, said = 0) => ({ to: self === 'n1' ? nodes.slice(1) : [], said, heard: [] }),
  fold: (_said, record) => record,
  step(state, event, out) {
    if (event.kind === 'message') state.heard.push(event.message);
    if (event.kind !== 'start' && event.kind !== 'timeout') return;
    out.setTimer('go on', 1 as Ticks);
    for (let i = 0; i < 3; i++) {
      state.said++;
      for (const to of state.to) out.send(to, state.said);
    }
    if (state.to.length > 0) out.persist('said', state.said);
  },
};

describe('restored in-flight messages', () => {
  const counted = withSnapshots(counting);
  type Counted = GlobalSnapshot<Counting['State'], number>;

  function run(seed: number, restore?: Counted): { readonly taken: Counted[]; readonly heard: readonly number[][] } {
    const options = (self: NodeId, nodes: readonly NodeId[]) => ({ self, nodes, ...(restore && { restore }) });
    const system = new TestNetwork(counted, { seed, nodes: 3, options });
    for (const at of [0, 1, 2, 9]) system.after(at, () => system.request(nodeId('n2'), TAKE));
    system.run(20);
    const replies = system.log.flatMap((entry) => (entry.kind === 'reply' ? [entry.reply] : []));
    const taken = (replies as SnapshotReply<Counting['State'], number>[]).flatMap((reply) =>
      reply.kind === 'global-snapshot' ? [reply.snapshot] : [],
    );
    return { taken, heard: system.ids.slice(1).map((id) => system.state(id).core.heard) };
  }

  it('appear in snapshots taken before they arrive, and arrive in order before newer messages', () => {
    const inOrder = (heard: readonly number[]) => heard.every((number, at) => number === at + 1);
    const first = run(1).taken.at(-1) as Counted;
    expect(messagesInFlight(first).length).toBeGreaterThan(3);
    const { taken, heard } = run(2, first);
    expect(taken).toHaveLength(4);
    for (const snapshot of taken) {
      const said = snapshot.parts[0]?.core.state.said;
      for (const {
        core: { state },
        channels,
      } of snapshot.parts.slice(1)) {
        const all = [...state.heard, ...channels.flatMap(({ messages }) => messages)];
        expect([all.length, inOrder(all)]).toEqual([said, true]);
      }
    }
    expect(heard.every(inOrder)).toBe(true);
  });

  it('do not lose the restored durable state if a node crashes before persisting it', () => {
    const restore = run(1).taken.at(-1) as Counted;
    const options = (self: NodeId, nodes: readonly NodeId[]) => ({ self, nodes, restore });
    const system = new TestNetwork(counted, { seed: 1, nodes: 3, options, faults: { persistDelayMax: 1_000 } });
    for (const at of [0, 1, 2]) {
      system.after(2 * at, () => system.crash(nodeId('n1')));
      system.after(2 * at + 1, () => system.restart(nodeId('n1')));
    }
    system.run(6);
    expect(system.state(nodeId('n1')).core.said).toBeGreaterThan(restore.parts[0]?.core.durable as number);
  });
});
