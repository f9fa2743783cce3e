import { createSystem, type System } from 'troupe';
import { nats } from 'troupe/nats';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import type { ProcessRunOutcome, ProcessWorld } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { type Handle, PaxosList1, PbftList1, RaftList1 } from './protocols.fixture.ts';

sampleMatrix();

type Where = { nodes: string[] } | { processes: string[]; node: string };
type Running = { readonly system: System; readonly handle: Handle };
type Scenario = (world: ProcessWorld<Record<string, Running>>) => Promise<void>;

const THREE = ['a', 'b', 'c'];
const FOUR = [...THREE, 'd'];
const keys = pbft.generateKeys({ nodes: FOUR });
const storage = { directory: 'data', create: true };
const LONG = { timeout: 60_000 };
const CRASHED = { kind: 'unavailable', message: expect.stringContaining('ends its thread') };

const protocols: [string, string[], (system: System, where: Where) => Promise<Handle>][] = [
  ['raft', THREE, (system, where) => raft.start(system, { ...where, storage, machine: RaftList1 })],
  ['paxos', THREE, (system, where) => paxos.start(system, { ...where, storage, machine: PaxosList1 })],
  ['pbft', FOUR, (system, where) => pbft.start(system, { ...where, storage, keys, machine: PbftList1 })],
];
const reads: Record<string, (running: Running) => Promise<unknown>> = {
  'a linearizable read': ({ handle }) => handle.read('exit', LONG),
  'a stale read': ({ handle }) => handle.read('exit', { ...LONG, consistency: 'stale' }),
  'a followed query': ({ handle }) => handle.follow(() => 'exit').next(),
};

const exitsIn = ({ logs }: ProcessRunOutcome): number => logs.filter(({ text }) => text === 'node exited').length;

/** Runs a scenario between two writes, which must both be read back. */
const betweenWrites =
  (scenario: Scenario): Scenario =>
  async (world) => {
    await allUp(world);
    await world.call('a', ({ handle }) => handle.propose('before'));
    await scenario(world);
    await world.call('a', ({ handle }) => handle.propose('after', LONG), LONG);
    expect(await world.call('a', ({ handle }) => handle.read('all'))).toEqual(['before', 'after']);
  };

describe.each(protocols)('%s', (_name, members, start) => {
  const onThreads: Record<string, () => Promise<Running>> = {
    async a() {
      const system = await createSystem({ nodes: members });
      return { system, handle: await start(system, { nodes: members }) };
    },
  };
  const inProcesses = replicas(members, async ({ name }: { name: string }): Promise<Running> => {
    const cluster = nats({ servers: '127.0.0.1:4222', name: 'test', process: name });
    const system = await createSystem({ nodes: ['n1'], cluster });
    return { system, handle: await start(system, { processes: members, node: 'n1' }) };
  });

  describe.each(Object.entries(reads))('with %s that ends its thread', (_read, read) => {
    const scenario = betweenWrites((world) => expect(world.call('a', read, LONG)).rejects.toMatchObject(CRASHED));

    it('survives on threads', async () => {
      expect(exitsIn(await simulateProcesses({ processes: onThreads, seed: 1 }, scenario))).toBe(members.length);
    });

    it('survives across processes', async () => {
      const outcome = await simulateProcesses({ processes: inProcesses, seed: 1 }, scenario);
      expect(exitsIn(outcome)).toBe(members.length);
    });
  });

  it('survives such a read behind a command with an unknown outcome', async () => {
    const outcome = await simulateProcesses({ processes: onThreads, seed: 1 }, async (world) => {
      await allUp(world);
      await world.call(
        'a',
        async ({ handle }) => {
          await handle.propose('before');
          await expect(
            handle
              .propose('unknown', { timeout: 0 })
              .catch(() => {})
              .then(() => handle.read('exit', LONG)),
          ).rejects.toMatchObject(CRASHED);
          expect(await handle.propose('after', LONG)).toBe(3);
        },
        LONG,
      );
    });
    expect(exitsIn(outcome)).toBeLessThanOrEqual(2 * members.length);
  });

  it('answers a read while all members are killed', async () => {
    const readAndKill = async ({ system, handle }: Running): Promise<string[]> => {
      const reading = handle.read('all', LONG);
      await Promise.all(members.map((node) => system.kill(node)));
      return await reading;
    };
    const scenario = betweenWrites((world) => expect(world.call('a', readAndKill, LONG)).resolves.toEqual(['before']));
    await simulateProcesses({ processes: onThreads, seed: 1 }, scenario);
  });

  it('answers a read after a partition has ended its connections', async () => {
    const scenario = betweenWrites(async (world) => {
      world.partition(['a'], 8_000);
      expect(await world.call('a', ({ handle }) => handle.read('all', LONG), LONG)).toEqual(['before']);
    });
    await simulateProcesses({ processes: inProcesses, seed: 1 }, scenario);
  });

  it('keeps its nodes when a stored command ends their threads in every replay', async () => {
    const outcome = await simulateProcesses({ processes: onThreads, seed: 1 }, async (world) => {
      await allUp(world);
      const gone: string[] = [];
      await world.call(
        'a',
        async ({ system, handle }) => {
          system.onEvent((event) => event.type === 'node-down' && !event.restarts && gone.push(event.node));
          await expect(handle.propose('exit', { timeout: 15_000 })).rejects.toMatchObject({ kind: 'outcome-unknown' });
        },
        LONG,
      );
      expect(gone).toEqual([]);
    });
    expect(exitsIn(outcome)).toBeGreaterThan(5 * members.length);
  });
});
