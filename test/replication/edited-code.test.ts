/** An edited program does not run beside the previous one, or on its commands. An unchanged program never stops. */
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem } from 'troupe';
import { durableCausal } from 'troupe/broadcast';
import { defineProtocol, defineReplicated, protocol, replicated } from 'troupe/compose';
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

const bankTable = (fee: number, broadcast?: Any) =>
  replicated(
    {
      init: () => ({ total: 0 }),
      on: { deposit: (state, cents: number) => (state.total += cents - fee) },
      reads: { total: ({ total }) => total },
    },
    broadcast,
  );

it('lets a member catch up after an edit, although a witness has crashed since', async () => {
  const main = (fee: number) =>
    mainOf(defineReplicated(metaOf('Bank', { on: { deposit: `fee ${fee}` } }), 'Bank', bankTable(fee), 'raft') as Any, {
      processes: [...'abc'],
    });
  const edited = main(10);
  await simulate([...'abcw'], main(0), async (world) => {
    await allUp(world);
    await use(world, 'w', (bank) => bank.join('w', { as: 'witness' }));
    await use(world, 'a', ({ ask }) => ask.deposit(100));
    await world.sleep(500);
    await Promise.all([...'abcw'].map(world.stop));
    await Promise.all([...'abw'].map((name) => world.upgrade(name, edited)));
    await use(world, 'a', ({ ask }) => ask.deposit(100));
    await world.sleep(500);
    world.kill('w');
    await world.upgrade('w', edited);
    await world.sleep(2_000);
    await world.upgrade('c', edited);
    await world.sleep(5_000);
    expect(await healthOf(world, 'c')).toMatchObject({ isHealthy: true });
  });
});

it('works with a slow peer that reports no code, because its source files are unknown', async () => {
  const main = (sources: object) =>
    mainOf(defineReplicated(metaOf('Bank', sources), 'Bank', bankTable(0, durableCausal()), 'broadcast') as Any, {
      processes: [...'ab'],
    });
  await simulate([...'ab'], main({}), async (world) => {
    await allUp(world);
    await world.stop('b');
    world.broker.slow('a', 1_200);
    await world.upgrade('b', main({ on: { deposit: 'no fee' } }));
    await world.whenUp('b');
    await world.sleep(20_000);
    await use(world, 'a', ({ ask }) => ask.deposit(100, { member: 'a' }));
    await world.sleep(10_000);
    expect(await use(world, 'b', ({ ask }) => ask.total(undefined, { member: 'b' }))).toBe(100);
  });
});

it('delivers the first messages of a hand-written part beside a table', async () => {
  const greeter = {
    name: 'greeter',
    init: ({ self, nodes }: Any) => ({ others: nodes.filter((id: string) => id !== self), greetings: 0 }),
    step(state: Any, event: Any, out: Any) {
      if (event.kind === 'request' && event.request === 'greet') for (const id of state.others) out.send(id, 'hello');
      if (event.kind === 'message') state.greetings++;
      if (event.kind === 'request') out.reply(event.id, state.greetings);
    },
  };
  const core = (protocol as Any)({
    init: () => ({}),
    uses: { bank: bankTable(0), greeter },
    on: {
      *call({ greeter: part }: Any, request: string): Any {
        return yield* part.request(request);
      },
    },
  });
  const Shop = defineProtocol(metaOf('Shop', { uses: { bank: { on: { deposit: 'no fee' } } } }), 'Shop', core);
  await simulate([...'ab'], mainOf(Shop as Any, { processes: [...'ab'] }), async (world) => {
    const call = (member: string, request: string) => use(world, member, ({ ask }) => ask.call(request, { member }));
    await allUp(world);
    await world.stop('b');
    world.broker.slow('a', 100);
    await world.restart('b');
    await world.whenUp('b');
    for (let n = 0; n < 40; n++) {
      await call('b', 'greet');
      await call('a', 'greet');
      await world.sleep(20);
    }
    await world.sleep(3_000);
    expect([await call('a', 'count'), await call('b', 'count')]).toEqual([40, 40]);
  });
});
