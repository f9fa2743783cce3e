import { type Core, EffectRecorder, fingerprint, keyed, type NodeId, nodeId, type Ticks } from '@troupe/protocol';
import { checkCore, mutate, TestNetwork } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { BATCH_MAX, type Coalesced, coalesce } from './coalesce.ts';
import type { RaftMessage } from './messages/messages.ts';
import type { RaftOptions } from './options.ts';
import { raft } from './raft.ts';
import type { RaftRequest } from './requests/requests.ts';
import type { Raft, RaftState } from './state.ts';
import { listMachine } from './testing/list-machine.fixture.ts';

const HEARTBEAT = 10 as Ticks;
const [n1, n2] = [nodeId('n1'), nodeId('n2')];

const optionsFor = (self: RaftOptions['self'], nodes: RaftOptions['nodes']): RaftOptions => ({
  self,
  nodes,
  cluster: 'test',
  electionTimeoutTicks: 60 as Ticks,
  heartbeatTicks: HEARTBEAT,
});

function network(
  core: Core<Coalesced>,
  seed: number,
  groups: number,
  ticks: Partial<RaftOptions> = {},
): TestNetwork<Coalesced> {
  const net = new TestNetwork(core, {
    seed,
    nodes: 3,
    options: (self, nodes) => ({ ...optionsFor(self, nodes), ...ticks }),
    machine: () => {
      const machines = new Map<string, ReturnType<typeof listMachine>>();
      return ({ key, command }) => {
        const machine = machines.get(key) ?? listMachine();
        machines.set(key, machine);
        return machine(command);
      };
    },
    record: true,
  });
  for (const id of net.ids) {
    for (let group = 0; group < groups; group++) {
      net.request(id, { kind: 'request', key: `g${group}`, request: { kind: 'status' } });
    }
  }
  return net;
}

const leaderOf = (net: TestNetwork<Coalesced>, key: string) =>
  net.ids.find((id) => net.state(id).groups.instances.get(key)?.state.volatile.role === 'leader');

describe('coalesce', () => {
  it('sends one message an interval to each node, whatever the number of groups', () => {
    const count = (groups: number): number => {
      const net = network(coalesce(keyed(raft), { gatherTicks: HEARTBEAT }), 3, groups, { quiesceTicks: 0 as Ticks });
      net.run(600);
      let sent = 0;
      net.connected = () => {
        sent++;
        return true;
      };
      net.run(100 * HEARTBEAT);
      expect(Array.from({ length: groups }, (_, group) => leaderOf(net, `g${group}`))).not.toContain(undefined);
      return sent / 100;
    };
    // Each node sends heartbeats to two others and gets their replies: at most twelve messages.
    expect(count(40)).toBeLessThanOrEqual(12);
    expect(count(2)).toBeGreaterThan(2);
  });

  it('makes each group behave as it would alone, with heartbeats delayed by at most one interval', () => {
    for (const seed of [1, 2, 3]) {
      const sent: { at: number; print: string }[] = [];
      const received: { at: number; print: string }[] = [];
      const print = (to: string, message: RaftMessage) => fingerprint([to, message]);
      // Records the messages that each group sends and receives, below the operator.
      const spied = mutate<Raft>(raft, {
        event: (event, state) => {
          if (event.kind === 'message')
            received.push({ at: event.now, print: print(state.settings.self, event.message) });
          return event;
        },
        out: (out, _state, event) => ({
          send: (to, message, after) => {
            sent.push({ at: event.now, print: print(to, message) });
            out.send(to, message, after);
          },
        }),
      });
      const net = network(coalesce(keyed(spied), { gatherTicks: HEARTBEAT }), seed, 5);
      net.run(400);
      for (let i = 0; i < 20; i++) {
        net.after(i * 7, () => {
          const key = `g${i % 5}`;
          const leader = leaderOf(net, key);
          if (leader === undefined) return;
          const request = { kind: 'propose', commands: [{ data: `w${i}`, bytes: 2 }] } as const;
          net.request(leader, { kind: 'request', key, request });
        });
      }
      net.run(600);
      const committed = net.log.filter((entry) => entry.kind === 'reply' && entry.reply.kind === 'committed');
      expect(committed).toHaveLength(20);
      // Each message arrived once, delayed by at most one interval plus one disk write.
      const late = HEARTBEAT + 2;
      const waiting = new Map<string, number[]>();
      for (const { at, print: key } of sent) waiting.set(key, [...(waiting.get(key) ?? []), at]);
      for (const { at, print: key } of received) {
        const sentAt = waiting.get(key)?.shift();
        expect(sentAt).toBeDefined();
        expect(at - (sentAt ?? 0)).toBeLessThanOrEqual(late);
      }
      const lost = [...waiting.values()].flat().filter((at) => at < net.now - late);
      expect(lost).toEqual([]);
    }
  });

  it.each([
    { electionTimeoutTicks: 20 as Ticks, heartbeatTicks: 4 as Ticks },
    { electionTimeoutTicks: 60 as Ticks, heartbeatTicks: 40 as Ticks },
  ])('by default delays heartbeats no longer than its groups can tolerate: %o', (ticks) => {
    const net = network(coalesce(keyed(raft)), 3, 2, ticks);
    net.run(600);
    const term = () => net.state(n1).groups.instances.get('g0')?.state.durable.term;
    const elected = term();
    net.run(2_000);
    expect([leaderOf(net, 'g0'), term()]).toEqual([expect.any(String), elected]);
  });

  it('conforms to the rules for cores', () => {
    const core = coalesce(keyed(raft), { gatherTicks: HEARTBEAT });
    const net = network(core, 5, 3);
    net.run(400);
    net.crash(n1);
    net.run(200);
    net.restart(n1);
    net.run(200);
    checkCore(core, net.runs);
  });

  it('ignores malformed batches', () => {
    const core = coalesce(keyed(raft));
    const state = core.init(optionsFor(n1, [n1, n2]), undefined);
    const out = new EffectRecorder<Coalesced>();
    const ignored = (message: unknown) => {
      core.step(state, { kind: 'message', now: 0 as Ticks, from: n2, message: message as Coalesced['Message'] }, out);
      return out.take().filter((effect) => effect.kind === 'ignore').length;
    };
    expect(ignored({ batch: 3 })).toBe(1);
    expect(ignored({ batch: new Array(BATCH_MAX + 1).fill({}) })).toBe(1);
    expect(ignored({ batch: [null, { key: 1 }, 'x'] })).toBe(3);
    for (const junk of [null, 'x', 7, undefined]) expect(ignored(junk)).toBe(1);
  });

  it('rejects an invalid interval', () => {
    expect(() => coalesce(keyed(raft), { gatherTicks: 0 as Ticks })).toThrow('gatherTicks');
  });
});

describe('coalesced groups that are idle', () => {
  const GROUPS = 6;
  const keys = Array.from({ length: GROUPS }, (_, group) => `g${group}`);
  const stateOf = (net: TestNetwork<Coalesced>, id: NodeId, key: string) =>
    net.state(id).groups.instances.get(key)?.state as RaftState;
  const areQuiescent = (net: TestNetwork<Coalesced>) =>
    net.ids.every((id) => keys.every((key) => stateOf(net, id, key).volatile.isQuiescent === true));
  const terms = (net: TestNetwork<Coalesced>) => keys.map((key) => stateOf(net, n1, key).durable.term);

  function quiescent(options: Partial<RaftOptions> = {}, core = coalesce(keyed(raft))): TestNetwork<Coalesced> {
    const net = network(core, 7, GROUPS, options);
    net.run(600);
    expect(areQuiescent(net)).toBe(true);
    return net;
  }

  function ask(net: TestNetwork<Coalesced>, id: NodeId, request: RaftRequest, ticks: number) {
    const asked = net.request(id, { kind: 'request', key: 'g0', request });
    net.run(ticks);
    return net.log.flatMap((entry) => (entry.kind === 'reply' && entry.id === asked ? [entry.reply] : []))[0];
  }

  it('take no steps and keep their leaders, and status requests do not wake them', () => {
    let steps = 0;
    const counted = mutate<Raft>(raft, {
      event(event) {
        if (event.kind !== 'request') steps++;
        return event;
      },
    });
    const net = quiescent({}, coalesce(keyed(counted)));
    const [stepsBefore, termsBefore] = [steps, terms(net)];
    expect(ask(net, n1, { kind: 'status' }, 5_000)).toMatchObject({ status: { isQuiescent: true } });
    expect([steps, terms(net)]).toEqual([stepsBefore, termsBefore]);
  });

  it('serve a write or a follower read without an election, and quiesce again', () => {
    const net = quiescent();
    const before = terms(net);
    const leader = leaderOf(net, 'g0') as NodeId;
    const follower = net.ids.find((id) => id !== leader) as NodeId;
    const write = { kind: 'propose', commands: [{ data: 'w', bytes: 1 }] } as const;
    expect(ask(net, leader, write, 300)).toMatchObject({ kind: 'committed' });
    expect(areQuiescent(net)).toBe(true);
    const read = { kind: 'read', queries: [], consistency: 'read-index' } as const;
    expect(ask(net, follower, read, 300)).toMatchObject({ kind: 'read', index: 2 });
    expect([areQuiescent(net), terms(net)]).toEqual([true, before]);
  });

  it.each(['crashes', 'is cut off'])('replace a leader that %s without any request', (fault) => {
    const net = quiescent();
    const lost = leaderOf(net, 'g0') as NodeId;
    if (fault === 'crashes') net.crash(lost);
    else net.connected = (from, to) => from !== lost && to !== lost;
    net.run(400);
    const others = net.ids.filter((id) => id !== lost);
    for (const key of keys)
      expect(others.filter((id) => stateOf(net, id, key).volatile.role === 'leader')).toHaveLength(1);
    if (fault === 'crashes') net.restart(lost);
    else expect(stateOf(net, lost, 'g0').volatile.role).not.toBe('leader');
    net.connected = () => true;
    net.run(600);
    expect(areQuiescent(net)).toBe(true);
  });

  it('hold no election after an outage that is shorter than the election timeout', () => {
    const net = quiescent();
    const before = terms(net);
    net.connected = () => false;
    net.run(35);
    net.connected = () => true;
    net.run(600);
    expect([areQuiescent(net), terms(net)]).toEqual([true, before]);
  });

  it('answer no lease read from a lease that expired while they were quiescent', () => {
    const net = quiescent({ leaseReads: { driftPerMillionMax: 0 } });
    const leader = leaderOf(net, 'g0') as NodeId;
    const read = { kind: 'read', queries: [], consistency: 'lease' } as const;
    expect(ask(net, leader, read, 300)).toMatchObject({ kind: 'read' });
    net.connected = () => false;
    expect(ask(net, leader, read, 300)).toMatchObject({ kind: 'refused', reason: 'not-leader' });
  });

  it('count the quiescent time in log time, also under a new leader', () => {
    const net = quiescent();
    net.run(10_000);
    net.crash(leaderOf(net, 'g0') as NodeId);
    const crashedAt = net.now;
    net.run(400);
    const survivor = net.ids.find((id) => net.isUp(id)) as NodeId;
    const time = stateOf(net, survivor, 'g0').durable.log.entries.at(-1)?.time as number;
    // Log time began with the first election.
    expect(time).toBeGreaterThan(crashedAt - 600);
    expect(time).toBeLessThan(crashedAt);
  });
});
