/** Callers learn the cause if the members that have stopped with TROUPE_STATE_DIFFERS leave no majority. */
import { durableCausal } from 'troupe/broadcast';
import { defineReplicated, replicated } from 'troupe/compose';
import { expect, it } from 'vitest';
import { mainOf, simulate, use, type World } from '../services/fixtures/simulated.ts';
import { allUp } from '../simulate.ts';

type Any = any;
type Add = (state: Any, amount: number) => number;

const original: Add = (state, amount) => (state.total += amount);
const edited: Add = (state, amount) => (state.total += amount - 10);
const processes = [...'abc'];
const DIFFERS = { code: 'TROUPE_STATE_DIFFERS', message: expect.stringMatching(/The member subject.[ab] /) };
const UNKNOWN = { ...DIFFERS, code: 'TROUPE_SERVICE_OUTCOME_UNKNOWN', kind: 'outcome-unknown' };

let definitions = 0;

function main(add: Add, lower?: Any, handler = 'add') {
  const definition = {
    init: () => ({ total: 0 }),
    on: { [handler]: add },
    reads: { total: ({ total }: Any) => total },
  };
  const meta = { url: `${import.meta.url}?${definitions++}` };
  const Bank = defineReplicated(meta, 'Bank', replicated(definition as Any, lower), 'broadcast');
  return mainOf(Bank as never, { processes, storage: { directory: '/data' } });
}

const add = (world: World, name: string, options = {}) => world.call(name, ({ handle }) => handle.ask.add(1, options));
const total = (world: World, name: string, options = {}) =>
  world.call(name, ({ handle }) => handle.ask.total(undefined, options));

async function crashInto(world: World, names: string, code: Add): Promise<void> {
  for (const name of names) world.kill(name);
  await Promise.all([...names].map((name) => world.upgrade(name, main(code))));
  await allUp(world);
  await world.sleep(5_000);
}

const withTwoStopped = (scenario: (world: World) => Promise<void>) =>
  simulate(processes, main(original), async (world) => {
    await allUp(world);
    await use(world, 'a', (handle) => handle.ask.add(100));
    await world.sleep(1_500);
    await crashInto(world, 'ab', edited);
    await scenario(world);
  });

it('rejects reads and writes with the cause, until the members run the previous code', () =>
  withTwoStopped(async (world) => {
    for (const name of processes) {
      await expect(total(world, name, { timeout: Infinity })).rejects.toMatchObject(DIFFERS);
      await expect(total(world, name, { member: 'c' })).rejects.toMatchObject(DIFFERS);
      await expect(add(world, name)).rejects.toMatchObject(DIFFERS);
    }
    await crashInto(world, 'b', original);
    for (const name of processes) expect(await total(world, name)).toBe(100);
  }));

it('names the cause of a write that the last member has accepted, whose outcome stays unknown', () =>
  withTwoStopped(async (world) => {
    await expect(add(world, 'c', { member: 'c', timeout: Infinity })).rejects.toMatchObject(UNKNOWN);
  }));

it('serves with one stopped member, and names it if a call times out while another is down', () =>
  simulate(processes, main(original), async (world) => {
    await allUp(world);
    await world.upgrade('a', main(edited));
    await use(world, 'c', (handle) => handle.ask.add(100));
    await world.sleep(8_000);
    await expect(total(world, 'c', { member: 'a' })).rejects.toMatchObject(DIFFERS);
    expect([await add(world, 'a'), await add(world, 'c'), await total(world, 'a')]).toEqual([101, 102, 102]);
    world.kill('b');
    const timedOut = { ...DIFFERS, code: 'TROUPE_SERVICE_TIMEOUT' };
    await expect(total(world, 'c', { member: 'c' })).rejects.toMatchObject(timedOut);
    await expect(add(world, 'c', { member: 'c' })).rejects.toMatchObject(UNKNOWN);
    const waiting = total(world, 'c', { timeout: 60_000 });
    await world.sleep(2_000);
    await world.start('b');
    expect(await waiting).toBeGreaterThanOrEqual(102);
  }));

it('a causal table serves with its last member', () =>
  simulate(processes, main(original, durableCausal()), async (world) => {
    await allUp(world);
    for (const name of 'ab') await world.stop(name);
    await add(world, 'c');
    for (const name of 'ab') await world.upgrade(name, main(original, durableCausal(), 'credit'));
    await world.sleep(5_000);
    for (const member of 'ab')
      await expect(total(world, 'c', { member })).rejects.toMatchObject({ code: 'TROUPE_STATE_DIFFERS' });
    expect([await add(world, 'c'), await total(world, 'a'), await total(world, 'b')]).toEqual([2, 2, 2]);
  }));
