import { expect, it } from 'vitest';
import { planCommand } from './command.ts';

const plan = (...args: string[]) => planCommand(args, new Map([['queue', 'packages/queue']]), []);
const LONG = '--config=vitest.long.config.ts';

it("runs the command's tier if nothing selects tests", () => {
  expect(plan('--bail', '1')).toEqual({ tier: 'quick', runs: [['--bail', '1']] });
  expect(plan('--integration')).toEqual({ tier: 'integration', runs: [[]] });
  expect(plan('--long').runs).toEqual([[LONG]]);
});

it('runs the quick and the integration tests of a package or a name pattern', () => {
  const runs = [['packages/queue/src/', 'test/queue/', '--bail', '1']];
  expect(plan('--bail', '1', 'queue')).toEqual({ tier: undefined, runs });
  expect(plan('-t', 'queue')).toEqual({ tier: undefined, runs: [['-t', 'queue']] });
});

it('runs a named file of any tier', () => {
  expect(plan('a.test.ts', 'b.long.test.ts', 'c.toolchain.ts').runs).toEqual([
    ['a.test.ts'],
    ['b.long.test.ts', LONG],
    ['c.toolchain.ts', '--config=vitest.toolchains.config.ts'],
  ]);
});
