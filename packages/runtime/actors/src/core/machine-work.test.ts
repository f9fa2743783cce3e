import { expect, it } from 'vitest';
import { MachineWork } from './machine-work.ts';

/** A machine whose commands take 1 ms. A negative command -n yields n times, for 1 ms each. */
function machine() {
  const done: (number | 'pause')[] = [];
  const turns: (() => void)[] = [];
  let now = 0;
  const work = new MachineWork<number>({
    execute(command) {
      if (command < 0) return takesLong(command);
      done.push(command);
      now++;
      return undefined;
    },
    atClose: (release) => queueMicrotask(release),
    later: (step) => turns.push(() => work.run(step)),
    now: () => now,
  });
  function* takesLong(command: number) {
    for (let pause = command; pause < 0; pause++) {
      done.push('pause');
      now++;
      yield;
    }
    done.push(command);
  }
  return { work, done, turns, turn: () => turns.shift()?.() };
}

it('a machine applies the commands of one turn together and in order, after the turn ends', async () => {
  const { work, done, turns, turn } = machine();
  work.add(1);
  work.add(2);
  expect(turns).toEqual([]);
  await Promise.resolve();
  expect(turns).toHaveLength(1);
  turn();
  expect(done).toEqual([1, 2]);
  work.add(3);
  await Promise.resolve();
  turn();
  expect(done).toEqual([1, 2, 3]);
});

it('a machine yields during a slow command, and applies later commands after it', async () => {
  const { work, done, turns, turn } = machine();
  for (const command of [1, -2, 2]) work.add(command);
  await Promise.resolve();
  work.add(3);
  await Promise.resolve();
  turn();
  expect(done).toEqual([1]);
  for (let before = 1; turns.length > 0;) {
    turn();
    // At most one step per turn.
    expect(done.filter((each) => each === 'pause').length).toBeLessThanOrEqual(before++);
  }
  expect(done).toEqual([1, 'pause', 'pause', -2, 2, 3]);
  work.add(4);
  await Promise.resolve();
  turn();
  expect(done.at(-1)).toBe(4);
});

it('a machine yields during a long run of commands, such as a log replay at startup', async () => {
  const { work, done, turns, turn } = machine();
  for (let command = 1; command <= 100; command++) work.add(command);
  await Promise.resolve();
  for (let before = 0; turns.length > 0; before = done.length) {
    turn();
    expect(done.length - before).toBeLessThanOrEqual(10);
  }
  expect(done).toEqual(Array.from({ length: 100 }, (_, at) => at + 1));
});

it('a machine that is behind catches up, even if each turn adds more than a turn of work', async () => {
  const { work, done, turns, turn } = machine();
  work.add(-20);
  let last = 0;
  for (let round = 0; round < 100; round++) {
    work.add(++last);
    await Promise.resolve();
    work.add(++last);
    await Promise.resolve();
    for (let waiting = turns.length; waiting > 0; waiting--) turn();
  }
  expect(done.at(-1)).toBe(last);
});
