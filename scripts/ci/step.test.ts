import { getPriority } from 'node:os';
import { describe, expect, it } from 'vitest';
import { listTests } from '../test/tiers.ts';
import { runStep, type Step, tallyOf } from './step.ts';
import { countTests, listedSteps, planSteps, releaseSteps } from './steps.ts';

const run = (program: string, step: Partial<Step> = {}) =>
  runStep({ name: 'a step', command: ['node', '-e', program], timeoutSeconds: 60, ...step }, () => {});
const PASSED = { passed: 1, failures: [] };
const failedBy = (why: unknown) => ({ passed: 0, failures: [{ what: '', why }] });

describe('a step of CI', () => {
  it('passes on exit code 0, and fails on another code, a signal or a missing program', async () => {
    expect(await run('')).toEqual(PASSED);
    expect(await run('process.exit(3)')).toEqual(failedBy(expect.stringContaining('exit 3')));
    expect(await run('process.kill(process.pid, "SIGKILL")')).toEqual(failedBy(expect.stringContaining('SIGKILL')));
    expect(await run('', { command: ['no-such-program'] })).toEqual(failedBy(expect.stringContaining('ENOENT')));
  });

  it('is skipped by name if a program that it needs is missing', async () => {
    const skipped = ['a step (needs nats-server)'];
    expect(await run('process.exit(1)', { missing: 'nats-server' })).toEqual({ passed: 0, failures: [], skipped });
  });

  it('fails when it hangs', async () => {
    const failed = failedBy(expect.stringContaining('not done after 0.2 s'));
    expect(await run('setInterval(() => {}, 1000)', { timeoutSeconds: 0.2 })).toEqual(failed);
  });

  it('gets no stdin and its own environment', async () => {
    expect(await run('process.stdin.resume().on("end", () => {})')).toEqual(PASSED);
    expect(await run('process.exit(process.env.WHICH === "this" ? 0 : 1)', { env: { WHICH: 'this' } })).toEqual(PASSED);
  });

  it.skipIf(process.platform === 'win32')('has a lower priority in the background', async () => {
    const program = `process.exit(require('node:os').getPriority() === ${Math.min(getPriority() + 10, 19)} ? 0 : 1)`;
    expect(await run(program, { isBackground: true })).toEqual(PASSED);
  });

  it('forwards its output, and reports its exit code and last lines if it fails', async () => {
    let output = '';
    const command = ['node', '-e', 'console.log("one"); console.error("two"); process.exitCode = 1'] as const;
    const step = { name: 'a step', command, timeoutSeconds: 60 };
    const tally = await runStep(step, (text) => void (output += text));
    expect(output).toMatch(/=== a step\n[\s\S]*one\n[\s\S]*--- FAILED: a step, exit 1/);
    expect(output).toContain('two\n');
    expect(tally.failures[0]?.why.split('\n').toSorted()).toEqual(['exit 1; its last lines:', 'one', 'two']);
  });

  it('counts as failed if its process fails, whatever it reported', () => {
    const failures = [{ what: 'a test', why: 'it is wrong' }];
    expect(tallyOf('exit 1', 'the end', { passed: 7, failures: [] })).toEqual({
      passed: 7,
      failures: [{ what: '', why: 'exit 1; its last lines:\nthe end' }],
    });
    expect(tallyOf('exit 1', '', { passed: 7, failures })).toEqual({ passed: 7, failures });
    expect(tallyOf('exit 1', '', undefined)).toEqual(failedBy('exit 1; its last lines:\n'));
    expect(tallyOf(undefined, '', { passed: 7, failures: [] })).toEqual({ passed: 7, failures: [] });
  });

  it('counts as failed if it succeeds without running anything', () => {
    const nothing = { passed: 0, failures: [] };
    expect(tallyOf(undefined, 'No tests', nothing)).toEqual(failedBy('nothing was run; its last lines:\nNo tests'));
  });

  it('does not fail if all of its tests are skipped by name', () => {
    const skipped = { passed: 0, failures: [], skipped: ['a.test.ts > needs a server'] };
    expect(tallyOf(undefined, '', skipped)).toEqual(skipped);
  });

  it('counts a test file that was running at the timeout as failed', () => {
    const failures = [{ what: 'a.test.ts > a', why: 'it is wrong' }];
    const tally = countTests({ passed: 5, failures, skipped: [], running: ['b.test.ts'] });
    expect(tally.passed).toBe(5);
    expect(tally.failures.map(({ what }) => what)).toEqual(['a.test.ts > a', 'b.test.ts']);
  });
});

describe('the steps of CI', () => {
  it('are every check, the tests, the packages, and every benchmark suite', () => {
    const steps = Object.values(planSteps({ hasNats: false })).flat(2) as Step[];
    const names = steps.map((step) => step.name);
    // A time limit would make the seeds that run depend on the machine.
    expect(names.filter((name) => name.includes('--seconds'))).toEqual([]);
    expect(names).toContain('troupe sim commit --from 0 --seeds 500');
    expect(names).toEqual(expect.arrayContaining(['verify: types', 'verify: layering', 'verify: hygiene', 'tests']));
    const benchmarks = steps.find(({ name }) => name === 'benchmarks')?.command;
    expect(benchmarks).toEqual(expect.arrayContaining(['local', 'threads', 'codec', '--first', '--quick']));
    expect(steps.flatMap(({ name, missing }) => (missing === undefined ? [] : name))).toEqual([
      'example: cluster',
      'experimental: example: operations',
      'example: rolling-upgrade',
      'benchmark: cluster',
    ]);
    expect(names).toEqual(
      expect.arrayContaining(['troupe explore raft --max-states 65000', 'core: long tests', 'example: bank']),
    );
    // A step that waits in real time could time out at a low priority.
    const background = steps.filter((step) => step.isBackground).map((step) => step.name);
    expect(background).toEqual(names.filter((name) => /^(verify:|(experimental: )?troupe|build|pack,) /.test(name)));
    expect(new Set(names).size).toBe(names.length);
  });

  it('have no short form in a release', () => {
    const steps = releaseSteps();
    const args = steps.flatMap(({ command }) => command);
    expect(args).toEqual(
      expect.arrayContaining([...listTests('long', 'integration'), 'test', 'test:integration', 'test:toolchains']),
    );
    expect(args.filter((argument) => /^--(tags-filter|max-states|first|orders)/.test(argument))).toEqual([]);
    const simulations = steps.filter(({ command }) => command[2] === 'sim');
    expect(simulations).not.toEqual([]);
    expect(simulations.filter(({ command }) => !command.includes('--strict'))).toEqual([]);
    expect(args).not.toContain('--lane');
    expect(steps.filter(({ env }) => env?.['TROUPE_LONG'] === 'short')).toEqual([]);
    expect(new Set(steps.map(({ name }) => name)).size).toBe(steps.length);
  });

  it('include a failing step if the program that lists them fails or lists nothing', async () => {
    const read = (listed: string) => listed.split('\n').flatMap((name) => (name === '' ? [] : [step(name)]));
    const step = (name: string): Step => ({ name, command: ['node', '-e', ''], timeoutSeconds: 60 });
    const listed = (program: string) => listedSteps('a list', ['node', '-e', program], read);
    expect(listed('console.log("one\\ntwo")').map(({ name }) => name)).toEqual(['one', 'two']);
    for (const program of ['', 'console.log("one"); process.exitCode = 1']) {
      const [only, ...others] = listed(program);
      expect(others).toEqual([]);
      expect((await runStep(only as Step, () => {})).failures).toHaveLength(1);
    }
  });
});
