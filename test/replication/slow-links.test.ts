/** The Raft and Paxos cores with their default options, on links whose bandwidth is limited. Time is virtual. */
import { multiPaxos } from '@troupe/paxos/service';
import { type Core, CoreDriver, type NodeId, nodeId } from 'troupe/protocol';
import { raft } from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';

sampleMatrix();

const NODES = ['n1', 'n2', 'n3'].map(nodeId);
const MB = 1_000_000;

/** Commands only declare their size. */
function sizeOf(value: unknown): number {
  if (value instanceof Uint8Array) return value.length;
  if (typeof value !== 'object' || value === null) return 0;
  return 'bytes' in value ? (value.bytes as number) : Object.values(value).reduce((sum, part) => sum + sizeOf(part), 0);
}

/** Each member has one outgoing link, which delivers in order. Disks and machines take no time. */
function group(core: Core<any>, options: object, bytesPerTick: number, stateBytes = 1) {
  const soon: (() => void)[] = [];
  const replies = new Map<number, (reply: any) => void>();
  const world = { now: 0, sentBytes: 0, requests: 0, isolated: undefined as NodeId | undefined };
  const members = NODES.map((self) => {
    const link = { freeAt: 0, queue: [] as { at: number; to: NodeId; message: unknown }[] };
    const timers = new Map<any, number>();
    const resultOf = ({ kind, commands }: any) => {
      if (kind === 'apply') return { kind: 'applied', results: commands.map(() => null) };
      return kind === 'snapshot' ? { kind, data: new Uint8Array(stateBytes) } : { kind: 'restored' };
    };
    const driver: CoreDriver<any> = new CoreDriver(
      core,
      { self, nodes: NODES, ...options },
      {
        choose: (_label, n) => Math.floor((n * NODES.indexOf(self)) / 3),
        send(to, message) {
          if (world.isolated === to || world.isolated === self) return;
          const bytes = to === self ? 0 : 50 + sizeOf(message);
          world.sentBytes += bytes;
          link.freeAt = Math.max(link.freeAt, world.now) + bytes / bytesPerTick;
          link.queue.push({ at: link.freeAt, to, message });
        },
        setTimer: (ticket, delay) => void timers.set(ticket, world.now + delay),
        cancelTimer: (ticket) => void timers.delete(ticket),
        persist: (sequence) => void soon.push(() => driver.persisted(world.now as never, sequence)),
        apply(command, token) {
          if (token !== undefined) soon.push(() => driver.applied(world.now as never, token, resultOf(command)));
        },
        reply: (id, reply) => replies.get(id as number)?.(reply),
        indicate() {},
        request() {},
      },
    );
    driver.start(0 as never, false);
    return { self, link, timers, driver };
  });
  const driverOf = (node: NodeId) => members[NODES.indexOf(node)]?.driver as CoreDriver<any>;
  const request = (to: NodeId, body: object, done: (reply: any) => void): void => {
    replies.set(++world.requests, done);
    driverOf(to).request(world.now as never, world.requests, body);
  };
  function status(node: NodeId): any {
    let found: unknown;
    request(node, { kind: 'status' }, (reply) => (found = reply.status));
    return found;
  }
  function runUntil(isDone: () => boolean, ticksMax: number): boolean {
    for (const end = world.now + ticksMax; world.now < end;) {
      if (isDone()) return true;
      const now = ++world.now as never;
      for (const { self, link, timers, driver } of members) {
        while ((link.queue[0]?.at ?? now) < now) {
          const { to, message } = link.queue.shift() as (typeof link.queue)[number];
          driverOf(to).message(now, self, message);
        }
        for (const [ticket, at] of [...timers]) if (at <= now && timers.delete(ticket)) driver.timeout(now, ticket);
      }
      while (soon.length > 0) soon.shift()?.();
    }
    return false;
  }
  const leader = () => NODES.find((node) => status(node).role === 'leader');
  /** Proposes commands, four at a time, and repeats those that fail. Returns whether all were committed. */
  function commit(count: number, bytes: number, ticksMax: number): boolean {
    let [done, inFlight] = [0, 0];
    return runUntil(() => {
      const to = inFlight < Math.min(4, count - done) ? leader() : undefined;
      if (to !== undefined) {
        inFlight++;
        request(to, { kind: 'propose', commands: [{ data: 'x', bytes }] }, ({ kind }) => {
          inFlight--;
          if (kind === 'committed') done++;
        });
      }
      return done === count;
    }, ticksMax);
  }
  return { world, status, runUntil, leader, commit };
}

describe.each([
  ['Raft', raft, { cluster: 'slow' }, { snapshotEntries: 8, retainedEntries: 0 }, 'lastApplied'],
  ['Paxos', multiPaxos, {}, { snapshotSlots: 8 }, 'chosen'],
] as const)('%s on slow links', (_name, core, options, compacting, applied) => {
  it.each([
    [MB, 12_500],
    [100_000, 2_500],
  ])('sends commands of %d bytes about once at %d bytes a tick', (bytes, rate) => {
    const { world, commit } = group(core, options, rate);
    const needed = 12 * 2 * bytes;
    expect(commit(12, bytes, 2_000 + (2 * needed) / rate)).toBe(true);
    expect(world.sentBytes).toBeLessThan(1.1 * needed);
  });

  it('sends the largest commands once if the election timeout covers their sending time', () => {
    const { world, commit } = group(core, { ...options, electionTimeoutTicks: 1_500 }, 12_500);
    expect(commit(4, 8 * MB, 15_000)).toBe(true);
    expect(world.sentBytes).toBeLessThan(1.1 * 4 * 2 * 8 * MB);
  });

  it.each([
    [8 * MB, 12_500],
    [MB, 1_000],
    [100_000, 250],
  ])('commits commands of %d bytes at %d bytes a tick, which outlast the election timeout', (bytes, rate) => {
    const { world, commit } = group(core, options, rate);
    const sending = (2 * bytes) / rate;
    expect(commit(1, bytes, 12 * sending)).toBe(true);
    expect(commit(4, bytes, 20 * sending)).toBe(true);
    // The timeouts have adapted, and stay so for as long as they are needed.
    world.sentBytes = 0;
    const count = Math.ceil(100_000 / sending);
    expect(commit(count, bytes, 120_000)).toBe(true);
    expect(world.sentBytes).toBeLessThan(1.1 * count * 2 * bytes);
  });

  it('fails over within the normal timeout again after the large commands have stopped', () => {
    const { world, status, runUntil, leader, commit } = group(core, options, 12_500);
    expect(commit(4, 8 * MB, 40_000)).toBe(true);
    runUntil(() => false, 90_000);
    world.isolated = leader();
    const hasSuccessor = () => NODES.some((node) => node !== world.isolated && status(node).role === 'leader');
    expect(runUntil(hasSuccessor, 400)).toBe(true);
  });

  it('sends a snapshot about once, although a chunk takes several heartbeats', () => {
    const { world, status, runUntil, leader, commit } = group(core, { ...options, ...compacting }, 2_500, 4 * MB);
    expect(commit(1, 10, 2_000)).toBe(true);
    const lagging = NODES.find((node) => node !== leader()) as NodeId;
    world.isolated = lagging;
    expect(commit(40, 40_000, 10_000)).toBe(true);
    const goal = status(leader() as NodeId)[applied];
    Object.assign(world, { isolated: undefined, sentBytes: 0 });
    expect(runUntil(() => status(lagging)[applied] >= goal, 20_000)).toBe(true);
    expect(world.sentBytes).toBeLessThan(5 * MB);
  });
});
