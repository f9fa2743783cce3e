/** What the replicated services do when a member is short of memory. The tests replace the gauge of its host. */
import * as durable from 'troupe/durable';
import * as raft from 'troupe/raft';
import { expect, it } from 'vitest';
import { Approval, Jobs, Notes, RaftTable, Small } from './fixtures/checked.ts';
import { membersOf } from './fixtures/scenarios.ts';
import { holds, mainOf, simulate, use, type World, writeTwice } from './fixtures/simulated.ts';
import { type Any, NAME, SUBJECTS, type Subject } from './fixtures/subjects.ts';

const FULL = { code: 'TROUPE_SERVICE_MEMORY_FULL', kind: 'overloaded' };
const LONG = { timeout: 120_000 };
const THREE = ['a', 'b', 'c'];
const TEXT = 'x'.repeat(600);

function run(subject: Pick<Subject, 'start'>, scenario: (world: World) => Promise<void>): Promise<void> {
  const processes = membersOf(subject as Subject);
  return simulate(processes, mainOf(subject as Subject, { processes }), async (world) => {
    await Promise.all(processes.map(world.whenUp));
    await scenario(world);
  });
}

/** Returns the problems that process a reports. */
async function problems(world: World): Promise<string> {
  const { parts, isReady } = await use<Any>(world, 'a', (_handle, system) => system.health());
  expect(isReady).toBe(true);
  return parts.flatMap(({ state, reason }: Any) => (state === 'ok' ? [] : [reason])).join('\n');
}

/** A store may still grow by `allowance` bytes when the level is full. */
async function setLevel(world: World, names: readonly string[], level: string, allowance = 0): Promise<string> {
  for (const name of names)
    await world.call(name, ({ system }) => {
      system.kernel.host.memory = () => ({
        level,
        resource: 'container',
        used: 200 * allowance,
        limit: 200 * allowance,
      });
    });
  await world.sleep(500);
  const found = await problems(world);
  await world.sleep(500);
  return found;
}

it.each(['raft', 'paxos', 'pbft'])('%s: degrades, and then rejects only the writes that add data', LONG, (id) =>
  run(SUBJECTS[id] as Subject, async (world) => {
    const propose = async (kind: string, key: string): Promise<void> => {
      await use(world, 'a', (handle) => handle.propose({ kind, key, value: TEXT }));
      await world.sleep(300);
    };
    const short = id === 'pbft' ? ['b', 'c'] : ['c'];
    expect(await setLevel(world, short, 'high')).toMatch(/member c is low on memory/);
    await propose('put', '1');
    await setLevel(world, short, 'full', 1_000);
    await propose('put', '2');
    await propose('put', '3');
    await expect(propose('put', '4')).rejects.toMatchObject({ ...FULL, data: { members: short } });
    expect(await problems(world)).toMatch(/member c is out of memory/);
    await use(world, 'b', async (handle, system) => {
      const other = await SUBJECTS[id]?.attach(system, { name: NAME });
      const puts = ['4', '1', '5', '2'].map((key) => other.propose({ kind: 'put', key, value: TEXT }));
      const results = await Promise.allSettled(puts);
      expect(results.map(({ status }) => status === 'fulfilled')).toEqual([false, true, false, true]);
      expect((await handle.read({ kind: 'get', key: '4' })).entry).toBeNull();
      await handle.backup('/backup');
    });
    await propose('delete', '1');
    await propose('put', '4');
    await expect(propose('put', '5')).rejects.toMatchObject(FULL);
    // One PBFT replica may be lying.
    await setLevel(world, ['c'], 'ok');
    await propose('put', '5');
    expect(await setLevel(world, short, 'ok')).toBe('');
  }),
);

it.each(['raft', 'paxos'])('%s: a member that is short of memory releases deleted values with a snapshot', LONG, (id) =>
  run(SUBJECTS[id] as Subject, async (world) => {
    await setLevel(world, ['c'], 'high', 10);
    const reported = new Set<string>();
    await use(
      world,
      'a',
      async (handle) =>
        void handle.watch(
          ({ node, indication }: Any) => indication.kind === 'log-snapshot-taken' && reported.add(node),
        ),
    );
    for (const kind of ['put', 'delete'])
      await use(world, 'a', (handle) => handle.propose({ kind, key: 'k', value: TEXT }));
    await world.sleep(1_000);
    const statuses = await use<Map<string, Any>>(world, 'a', (handle) => handle.status());
    const hasSnapshot = (member: string): boolean => reported.has(member) || statuses.get(member).snapshot > 0;
    expect(THREE.filter(hasSnapshot)).toEqual(['c']);
  }),
);

it.each(['saga', 'transactions'])('%s: rejects new data while a member is full', LONG, (id) => {
  const subject = SUBJECTS[id] as Subject;
  return run(subject, async (world) => {
    const write = (number: number) => use(world, 'a', (handle) => subject.write(handle, number));
    const receipt = await writeTwice(world, subject);
    await setLevel(world, ['c'], 'full');
    await expect(write(3)).rejects.toMatchObject(FULL);
    await write(2);
    expect([await holds(world, subject, receipt), await holds(world, subject, 3)]).toEqual([true, false]);
    await setLevel(world, ['c'], 'ok');
    await write(3);
  });
});

it('raft: a machine that cannot tell which commands add data only degrades health', LONG, () =>
  run({ start: (system, options) => raft.start(system, { ...options, machine: RaftTable }) }, async (world) => {
    expect(await setLevel(world, THREE, 'full')).toMatch(/member a is out of memory/);
    expect(await use(world, 'a', (handle) => handle.propose('key'))).toBeNull();
  }),
);

it('raft: a store near its quota is not healthy', LONG, () =>
  run({ start: (system, options) => raft.start(system, { ...options, machine: Small }) }, async (world) => {
    const problemsWith = async (length: number): Promise<string> => {
      await use(world, 'a', (handle) => handle.propose({ kind: 'put', key: 'k', value: new Uint8Array(length) }));
      await world.sleep(500);
      return await problems(world);
    };
    expect(await problemsWith(9_500)).toMatch(/near its quota/);
    expect(await problemsWith(8_000)).toBe('');
  }),
);

const app: Pick<Subject, 'start'> = {
  start: (system, options) =>
    durable.start(system, { ...options, entities: [Notes], queues: [Jobs], workflows: [Approval] }),
};

it('durable: a full store takes no new work, uses no attempts, and can be drained', LONG, () =>
  run(app, async (world) => {
    await use(world, 'a', async ({ queues, workflows }, system) => {
      for (const key of ['kept', 'large']) await system.entity(Notes, key).ask.add(TEXT);
      await system.entity(Notes, 'large').ask.put(TEXT.repeat(50));
      for (const job of ['plain', 'writes']) await queues.enqueue(Jobs, job);
      await workflows.begin(Approval, undefined, { id: 'old' });
    });
    await setLevel(world, ['c'], 'full');
    await use(world, 'a', async ({ queues, workflows }, system) => {
      const [kept, added] = ['kept', 'new'].map((key) => system.entity(Notes, key));
      await expect(kept.ask.add(TEXT)).rejects.toMatchObject(FULL);
      await expect(kept.ask.put(TEXT)).rejects.toMatchObject(FULL);
      await expect(added.ask.add('')).rejects.toMatchObject(FULL);
      await expect(added.send.add('')).rejects.toMatchObject(FULL);
      await expect(queues.enqueue(Jobs, 'new')).rejects.toMatchObject(FULL);
      await expect(workflows.begin(Approval, undefined, { id: 'new' })).rejects.toMatchObject(FULL);
      await kept.send.add(TEXT.repeat(5));
      await workflows.send(Approval, 'old', 'approved', 'ann');
      expect(await workflows.result(Approval, 'old')).toBe('thanks, ann');
      queues.consume(Jobs, ({ payload }: Any) => payload === 'writes' && added.ask.add(TEXT));
    });
    const progress = async (): Promise<number[]> => {
      await world.sleep(10_000);
      return await use(world, 'a', async ({ queues }, system) => {
        const { completed, dead } = await queues.stats(Jobs);
        return [completed, dead, await system.entity(Notes, 'kept').ask.count()];
      });
    };
    expect(await progress()).toEqual([1, 0, 1]);
    await use(world, 'a', (_app, system) => system.entity(Notes, 'large').ask.erase());
    expect(await progress()).toEqual([2, 0, 2]);
    await use(world, 'a', async ({ workflows }) => {
      await workflows.begin(Approval, undefined, { id: 'new' });
      await workflows.send(Approval, 'new', 'approved', 'bob');
      expect(await workflows.result(Approval, 'new')).toBe('thanks, bob');
    });
  }),
);
