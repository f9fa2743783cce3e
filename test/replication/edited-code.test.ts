/** An edited program does not run beside the previous one, or on its commands. An unchanged program never stops. */
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem } from 'troupe';
import { durableCausal } from 'troupe/broadcast';
import { defineReplicated, replicated } from 'troupe/compose';
import * as pbft from 'troupe/pbft';
import { describe, expect, it } from 'vitest';
import { healthOf, mainOf, simulate, startError, use, type World } from '../services/fixtures/simulated.ts';
import type { Any } from '../services/fixtures/subjects.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { metaOf } from './fixtures/builds.ts';

interface Build {
  readonly fee: number;
  /** An edit of the handler that changes no outcome. */
  readonly note?: number;
  readonly sameAs?: string[];
}

const OLD: Build = { fee: 0 };
const EDITED: Build = { fee: 10 };
const HARMLESS: Build = { fee: 0, note: 1 };
const keys = deriveKeys({ nodes: [...'abcd'] }, 'test');

describe.each(['raft', 'paxos', 'pbft', 'total order', 'causal'])('a table on %s', (engine) => {
  const members = engine === 'pbft' ? 'abcd' : 'abc';
  const replication = engine === 'total order' || engine === 'causal' ? 'broadcast' : engine;
  const others = members.replace('c', '');

  function main({ fee, note = 0, sameAs }: Build) {
    const meta = metaOf('Bank', { on: { deposit: `fee ${fee}, note ${note}` } });
    const table = replicated(
      {
        init: () => ({ total: 0 }),
        on: { deposit: (state, cents: number) => void (state.total += cents - fee) },
        reads: { total: ({ total }) => total },
      },
      (engine === 'causal' ? durableCausal() : undefined) as Any,
    );
    const Bank = (defineReplicated as Any)(meta, 'Bank', table, replication, { sameAs });
    return mainOf(Bank, { processes: [...members], ...(engine === 'pbft' && { keys }) });
  }
  const at = (member: string) => (replication === 'broadcast' ? { member } : {});
  const deposit = (world: World, member: string) => use(world, member, ({ ask }) => ask.deposit(100, at(member)));
  const totalAt = (world: World, member: string) =>
    use(world, member, ({ ask }) => ask.total(undefined, at(member))).catch((error) => error.code);
  async function deploy(world: World, build: Build, names = members): Promise<void> {
    for (const name of names) if (world.status(name) === 'up') await world.stop(name);
    await Promise.all([...names].map((name) => world.upgrade(name, main(build))));
    for (const name of names) await world.whenUp(name);
  }
  const run = (scenario: (world: World) => Promise<void>) =>
    simulate([...members], main(OLD), async (world) => {
      await allUp(world);
      await deposit(world, 'a');
      await world.sleep(500);
      await scenario(world);
    });

  it('rejects a rolling deployment of an edit, until sameAs declares it harmless', () =>
    run(async (world) => {
      await deploy(world, HARMLESS, 'c');
      const error = await startError(world, 'c');
      expect(error).toMatchObject({ code: 'TROUPE_GROUP_MISMATCH', message: expect.stringContaining("'deposit'") });
      const { sameAs } = error.data;
      await deploy(world, { ...HARMLESS, sameAs }, 'c');
      await deposit(world, 'c');
      await deploy(world, { ...EDITED, sameAs }, 'c');
      expect(await startError(world, 'c')).toMatchObject({ code: 'TROUPE_GROUP_MISMATCH' });
      await deploy(world, OLD, 'c');
      expect(await totalAt(world, 'c')).toBe(200);
    }));

  it('runs an edit after all members have stopped, and then rejects a member with the old code', () =>
    run(async (world) => {
      await world.stop('c');
      await deploy(world, EDITED, others);
      await deposit(world, 'a');
      await deploy(world, OLD, 'c');
      expect(await startError(world, 'c')).toMatchObject({ code: 'TROUPE_GROUP_MISMATCH' });
      expect(await totalAt(world, 'a')).toBe(190);
    }));

  it('serves with the unchanged members if an edited one is the first up, and stops that one', () =>
    run(async (world) => {
      await Promise.all([...members].map(world.stop));
      await deploy(world, EDITED, 'c');
      await deploy(world, OLD, others);
      await deposit(world, 'a');
      await world.sleep(6_000);
      expect(await totalAt(world, 'a')).toBe(200);
      expect([200, 'TROUPE_STATE_DIFFERS']).toContain(await totalAt(world, 'c'));
      expect(await healthOf(world, 'c')).toMatchObject({ isHealthy: false });
      await deploy(world, OLD, 'c');
      await world.sleep(2_000);
      expect(await totalAt(world, 'c')).toBe(200);
    }));

  it('replays old commands after a crash only if they reach the recorded state', () =>
    run(async (world) => {
      const crashInto = async (build: Build): Promise<void> => {
        await world.sleep(500);
        for (const name of members) world.kill(name);
        await deploy(world, build);
      };
      await crashInto(EDITED);
      expect(await totalAt(world, 'a')).toMatch(/^TROUPE_/);
      await crashInto(OLD);
      expect(await totalAt(world, 'a')).toBe(100);
      await crashInto(HARMLESS);
      for (const name of members) expect(await totalAt(world, name)).toBe(100);
    }));
});

it('rejects a PBFT party whose code differs from that of the running parties', async () => {
  const roster = pbft.createRoster(keys.replicas.map((each) => ({ ...each, address: `${each.name}:7400` })));
  function main(fee: number) {
    const machine = pbft.definePbft(metaOf('Bank', { apply: `fee ${fee}` }), 'Bank', {
      create: () => ({ total: 0 }),
      apply: (state, cents: number) => (state.total += cents - fee),
      query: ({ total }) => total,
    });
    return async ({ name }: { readonly name: string }): Promise<Any> => {
      const key = keys.privateKeys.find((each) => each.name === name) as pbft.NamedKeys;
      const options = { machine, roster, key, storage: { directory: '/data', create: true } };
      return await pbft.start(await createSystem(), options).catch((error) => error);
    };
  }
  const [old, edited] = [main(0), main(10)];
  await simulateProcesses({ processes: replicas([...'abcd'], old), nodeApis: 'simulate' }, async (world) => {
    await allUp(world);
    await world.call('a', (handle) => handle.propose(100));
    await world.upgrade('c', edited);
    expect(await world.call('c', ({ code }) => code)).toBe('TROUPE_GROUP_MISMATCH');
    await world.upgrade('c', old);
    expect(await world.call('c', (handle) => handle.propose(100))).toBe(200);
  });
});
