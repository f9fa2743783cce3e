import type { CreateOptions, RefOf } from 'troupe';
import { decodeSnowflake, MachineIds, SnowflakeIds } from 'troupe/clocks';
import { describe, expect, it } from 'vitest';
import { running, settled } from '../threads/running.ts';
import { until } from '../until.ts';
import { IdMaker, outlived } from './fixtures/id-makers.ts';

const EACH = 1_000_000;
const NODES = 4;
/** Disables the watchdog, because generating the ids blocks the nodes for a long time. */
const BUSY: CreateOptions = {
  nodes: Array.from({ length: NODES }, (_, index) => ({ name: `n${index + 1}`, hangTimeout: false })),
};

async function makers(
  system: Awaited<ReturnType<typeof running>>['system'],
): Promise<readonly RefOf<typeof IdMaker>[]> {
  await system.spawn(MachineIds, { first: 8, count: NODES, rest: 50 }, { name: 'machine-ids', node: 'main' });
  return Promise.all(
    Array.from({ length: NODES }, (_, index) => system.spawn(IdMaker, undefined, { node: `n${index + 1}` })),
  );
}

function repeated(made: readonly BigUint64Array[]): number {
  const together = new BigUint64Array(NODES * EACH);
  made.forEach((ids, index) => {
    together.set(ids, index * EACH);
  });
  together.sort();
  return together.reduce((count, id, index) => count + (index > 0 && id === together[index - 1] ? 1 : 0), 0);
}

describe('ids generated concurrently on several threads', () => {
  it(`are unique: ${EACH} Snowflake ids on each of ${NODES} threads`, async () => {
    await using run = await running(BUSY);
    const all = await makers(run.system);
    const machines = await Promise.all(all.map((maker) => maker.ask.lease(undefined)));
    expect([...machines].sort((a, b) => a - b)).toEqual([8, 9, 10, 11]);
    const made = await Promise.all(all.map((maker) => maker.ask.snowflakes(EACH, { timeout: 60_000 })));
    expect(made.map((ids) => decodeSnowflake(ids[EACH - 1] as bigint).machine)).toEqual(machines);
    expect(repeated(made)).toBe(0);
  });

  it('are unique: the same number of UUIDs', async () => {
    await using run = await running(BUSY);
    const all = await makers(run.system);
    const made = await Promise.all(all.map((maker) => maker.ask.uuids(EACH, { timeout: 60_000 })));
    expect(repeated(made)).toBe(0);
  });
});

describe('SnowflakeIds', () => {
  it('gives unique ids on all threads that import a generator with a fixed number', async () => {
    await using run = await running({ nodes: NODES });
    const all = await makers(run.system);
    const start = Date.now();
    const ids = (await Promise.all(all.map((maker) => maker.ask.fixedFrom(start)))).flat();
    expect(new Set(ids).size).toBe(ids.length);
  });

  it('waits until an id is available, and uses a leased machine number', async () => {
    await using run = await running({ nodes: NODES });
    const made = await Promise.all((await makers(run.system)).map((maker) => maker.ask.awaited(100)));
    const machines = made.map((ids) => new Set(ids.map((id) => decodeSnowflake(id, { sequenceBits: 4 }).machine)));
    expect(machines.flatMap((each) => [...each]).sort((a, b) => a - b)).toEqual([8, 9, 10, 11]);
    expect(new Set(made.flat()).size).toBe(NODES * 100);
  });

  it('uses the machine number of the calling actor, however generators are shared', async () => {
    await using run = await running({ nodes: 1 });
    await run.system.spawn(MachineIds, { count: 2, rest: 0 }, { name: 'machine-ids', node: 'main' });
    const [one, other] = await Promise.all([1, 2].map(() => run.system.spawn(IdMaker, undefined, { node: 'n1' })));
    expect(await one?.ask.machines()).toEqual([0, 0, 0, 0]);
    expect(await other?.ask.machines()).toEqual([1, 1, 1, 1]);
    expect(await one?.ask.machines()).toEqual([0, 0, 0, 0]);
    const registry = await run.system.whereis<RefOf<typeof MachineIds>>('machine-ids');
    const nobodys = new SnowflakeIds({ machine: registry as RefOf<typeof MachineIds> });
    expect(await settled(nobodys.next())).toBe('TROUPE_CORE_OPTIONS');
  });

  it('rejects a handler that outlives its actor, whose number may have been leased again', async () => {
    await using run = await running({ nodes: 1 });
    const registry = await run.system.spawn(MachineIds, { count: 1, rest: 0 }, { name: 'machine-ids', node: 'main' });
    const maker = await run.system.spawn(IdMaker, undefined, { node: 'main', shutdown: 'kill' });
    const late = new Promise((resolve) => outlived.once('late', resolve));
    const asked = settled(maker.ask.outlive(registry));
    await new Promise((resolve) => outlived.once('made', resolve));
    await run.system.stop(maker);
    outlived.emit('go');
    expect(await late).toBe('TROUPE_REVOKED');
    await asked;
  });

  it('waits if the clock went back a little, and fails if it went back far', async () => {
    let now = Date.now();
    const slept: number[] = [];
    const time = {
      now: () => now,
      async sleep(milliseconds: number) {
        slept.push(milliseconds);
        now += milliseconds;
      },
    };
    const ids = new SnowflakeIds({ machine: 1, sequenceBits: 0, backwardMax: 10 });
    const first = await ids.next(time);
    now -= 5;
    expect(await ids.next(time)).toBeGreaterThan(first);
    expect(slept).toEqual([6]);
    now -= 11;
    expect(await settled(ids.next(time))).toBe('TROUPE_CLOCK_BACKWARD');
    expect(await settled(new SnowflakeIds({ machine: -1 }).next())).toBe('TROUPE_CORE_OPTIONS');
  });
});

describe('machine numbers', () => {
  it('are leased to one holder at a time, and reused after it stops and a rest period has passed', async () => {
    await using run = await running({ nodes: NODES });
    const all = await makers(run.system);
    const [first] = all as [RefOf<typeof IdMaker>];
    const [mine] = await Promise.all(all.map((maker) => maker.ask.lease(undefined)));
    const late = await run.system.spawn(IdMaker, undefined, { node: 'n2' });
    expect(await settled(late.ask.lease(undefined))).toBe('TROUPE_REFUSED');
    await run.system.stop(first);
    let got: unknown;
    await until(async () => {
      got = await late.ask.lease(undefined).catch(() => undefined);
      return got !== undefined;
    });
    expect(got).toBe(mine);
  });

  it('change on every lease, because the previous generator may have made ids in the same millisecond', async () => {
    await using run = await running({ nodes: 1 });
    await run.system.spawn(MachineIds, { count: 3, rest: 60_000 }, { name: 'machine-ids', node: 'main' });
    const maker = await run.system.spawn(IdMaker, undefined, { node: 'n1' });
    const got = [];
    for (let i = 0; i < 4; i++) got.push(await settled(maker.ask.lease(undefined)));
    expect(got).toEqual([0, 1, 2, 'TROUPE_REFUSED']);
  });

  it('are not leased by a registry that could lose its state, or has lost it', async () => {
    await using run = await running({ nodes: 1 });
    const maker = await run.system.spawn(IdMaker, undefined, { node: 'n1' });
    const mortal = await run.system.spawn(MachineIds, {}, { name: 'machine-ids', node: 'n1' });
    expect(await settled(maker.ask.lease(undefined))).toBe('TROUPE_REFUSED');
    await run.system.stop(mortal);
    const ids = await run.system.spawn(MachineIds, {}, { name: 'machine-ids', node: 'main' });
    expect(await maker.ask.lease(undefined)).toBe(0);
    const restarted = run.event('restarted', ({ actor }) => actor === (ids as unknown));
    const other = await run.system.spawn(IdMaker, undefined, { node: 'main', restart: 'temporary' });
    other.tell.failWith(ids);
    await restarted;
    expect(await settled(maker.ask.lease(undefined))).toBe('TROUPE_REFUSED');
  });

  it('are freed when the node of their holder exits', async () => {
    await using run = await running({ nodes: NODES });
    const all = await makers(run.system);
    for (const maker of all) await maker.ask.lease(undefined);
    const third = all[2] as RefOf<typeof IdMaker>;
    await run.system.kill('n3');
    await run.system.whenUp('n3');
    await until(async () => typeof (await settled(third.ask.lease(undefined))) === 'number');
  });
});
