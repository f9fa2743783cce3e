import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { CASES, ODD_NAME } from './fixtures/observed.ts';

const MAIN = join(import.meta.dirname, '../../packages/tools/cli/src/main.fixture.ts');

/** Rejects unless the exit code is 0, which includes the benchmark's own check. */
async function bench(module: string, ...args: string[]): Promise<string> {
  const path = join(import.meta.dirname, 'fixtures', module);
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN, 'bench', path, '--timeout', '120', ...args]);
  return stdout;
}

const explained = async (module: string, ...args: string[]) =>
  JSON.parse(await bench(module, '--explain', '--json', '--seconds', '0.6', ...args));

const select = (kind: (typeof CASES)[number]): string[] => ['--payload', String(CASES.indexOf(kind))];

/** On a loaded machine, the callers wait for a CPU core, and so count as busy. */
const inSystem = ({ bottlenecks }: { bottlenecks: { kind: string }[] }) =>
  bottlenecks.filter(({ kind }) => kind !== 'callers');

describe('troupe bench --explain', () => {
  it('names one hot actor', async () => {
    const { explanation } = await explained('bottlenecks/hot-actor.ts');
    expect(inSystem(explanation)).toMatchObject([{ kind: 'actor', subjects: ['n2/shard-4'] }]);
    const [actor] = explanation.actors;
    expect(actor).toMatchObject({ actor: 'n2/shard-4', node: 'n2', definition: 'Shard' });
    expect(actor.waitMicroseconds).toBeGreaterThan(actor.meanMicroseconds);
    expect(explanation.handlers).toMatchObject([{ definition: 'Shard', handler: 'add' }]);
    expect(explanation.handlers[0].meanMicroseconds).toBeGreaterThanOrEqual(3_000);
    const operations = Math.round(explanation.seconds * explanation.operationsPerSecond);
    expect(explanation.handlers[0].calls).toBe(operations);
  });

  it('names the thread that has all shards, in the text and on the page', async () => {
    const page = join(testDirectory(), 'report.html');
    const text = await bench('bottlenecks/one-thread.ts', '--explain', '--seconds', '0.6', '--html', page);
    for (const report of [text, readFileSync(page, 'utf8')]) {
      expect(report).toMatch(/- One thread: n3 was busy \d+% of the time with 12 actors.*n1 and n2 had little to do/);
      expect(report).not.toMatch(/One actor|The disk/);
      expect(report).toMatch(/^n1 .* 0 +0$/m);
      expect(report).toMatch(/^Shard\.add /m);
    }
  });

  it('names a slow disk, below entities and below Raft', async () => {
    const { results } = await explained('bottlenecks/slow-disk.ts');
    expect(results.map(({ explanation }: never) => inSystem(explanation))).toMatchObject([
      [{ kind: 'disk', subjects: ['data'] }],
      [{ kind: 'disk', subjects: [join('data', 'n1')] }],
    ]);
    for (const { explanation } of results) expect(explanation.stores[0].meanMicroseconds).toBeGreaterThan(90_000);
    expect(results[0].explanation.handlers).toContainEqual(expect.objectContaining({ definition: 'Account' }));
  });

  it('names an actor whose messages queue up behind an await', async () => {
    const { explanation } = await explained('observed.ts', ...select('awaiting'), '--concurrency', '8');
    expect(inSystem(explanation)).toMatchObject([{ kind: 'actor', subjects: ['n1/clerk'] }]);
  });

  it("names a protocol's own handlers, and counts its calls of unknown outcome", async () => {
    const report = await explained('uncertain.ts', '--nodes', '1', '--storage', 'memory', '--concurrency', '8');
    expect(report).toMatchObject({
      ok: true,
      isChecked: true,
      firstFailure: 'OutcomeUnknown: A rival has interfered.',
    });
    expect(report.failed).toBeGreaterThan(0);
    const { handlers } = report.explanation;
    const { set, write, ...others } = Object.fromEntries(handlers.map((each: never) => [each['handler'], each]));
    expect(Object.keys(others)).toEqual(['(library)']);
    expect(set.meanMicroseconds).toBeGreaterThanOrEqual(2_000);
    expect(write.calls).toBe(set.calls);
  });

  it("leaves the request contexts of the benchmark's own telemetry unchanged", async () => {
    const { ok, explanation } = await explained('observed.ts', ...select('instrumented'), '--rate', '100');
    expect(ok).toBe(true);
    expect(explanation.handlers).toMatchObject([{ handler: 'context', waitMicroseconds: expect.any(Number) }]);
  });
});

describe('troupe bench --profile', () => {
  const functionsIn = (path: string): string[] =>
    JSON.parse(readFileSync(path, 'utf8')).nodes.map(({ callFrame }: never) => callFrame['functionName']);

  it('covers only the measured time, and a warning names the slow handler', async () => {
    const directory = join(testDirectory(), 'profiles');
    const args = ['--concurrency', '1', '--seconds', '0.3', '--profile', directory, '--json'];
    const { warnings, profiles, explanation } = JSON.parse(await bench('observed.ts', ...select('blocking'), ...args));
    expect(profiles).toEqual(['main', 'n1'].map((name) => join(directory, `${name}.cpuprofile`)));
    const [main, worker] = profiles.map(functionsIn);
    expect(worker).toContain('measuredWork');
    expect(worker).toContain(ODD_NAME);
    expect(worker).not.toContain('setupWork');
    expect(main).not.toContain('measuredWork');
    expect(warnings).toContainEqual(expect.stringMatching(/for \d+ ms: actor n1\/clerk, handler block$/));
    expect(explanation).toBeUndefined();
  });

  it('has a folder for each measurement, and includes the threads of the pool', async () => {
    const directory = testDirectory();
    const args = ['--concurrency', '1,2', '--seconds', '0.2', '--profile', directory];
    const { results } = await explained('observed.ts', ...select('tasks'), ...args);
    expect(readdirSync(directory)).toEqual([1, 2].map((count) => `observed-1-node-${count}-in-flight-3-B-payload`));
    for (const { profiles, explanation } of results) {
      expect(profiles.flatMap(functionsIn)).toContain('taskWork');
      expect(explanation.pool.meanMicroseconds).toBeGreaterThan(45_000);
    }
  });
});

it('fails a benchmark in which no operation succeeds, although it tolerates the errors', async () => {
  const { code, stdout } = await bench('rejected.ts', '--json', '--seconds', '0.1').catch((error) => error);
  expect(code).toBe(1);
  expect(JSON.parse(stdout)).toMatchObject({
    ok: false,
    operations: 0,
    isChecked: false,
    problem: 'No measured operation succeeded.',
    firstFailure: 'RangeError: The queue is full.',
  });
});
