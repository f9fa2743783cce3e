import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { testDirectory } from '@troupe/test/directories';
import { describe, expect, test } from 'vitest';
import { loadSubjects } from '../subjects/registry.ts';
import type { Subject } from '../subjects/subject.ts';
import { SUITES } from '../workloads/suites.ts';
import { bench, type World } from './bench.ts';
import { type Effort, measure } from './measure.ts';
import type { Bench } from './outcome.ts';
import type { Document } from './result.ts';

function temporaryFile(): string {
  const folder = testDirectory();
  return path.join(folder, 'figures.json');
}

function subject(name: string, handled: (count: number) => number, more: Partial<Subject> = {}): Subject {
  const run: Bench['run'] = async (count) => ({ sent: count, handled: handled(count), milliseconds: count / 1_000 });
  return { name, kind: 'peer', note: 'made up', suites: { local: { counting: () => ({ run }) } }, ...more };
}

const honest = subject('honest', (count) => count);
const lossy = subject('lossy', (count) => count - 1);
const absent = subject('absent', (count) => count, { unavailable: () => 'Expected it here, found none' });

/** Creates a `World` that runs the given subjects in this process. */
function world(subjects: readonly Subject[], broken: readonly { name: string; reason: string }[] = []) {
  const printed: string[] = [];
  const warned: string[] = [];
  const effort: Effort = {
    settleMilliseconds: 1,
    warmupMilliseconds: 1,
    slowWarmupMilliseconds: 1,
    sampleMilliseconds: 1,
    samples: 3,
    draws: 3,
    timeoutMilliseconds: 1_000,
  };
  const made: World = {
    load: async () => ({ subjects, broken }),
    run: async (job) => ({
      outcomes: await measure(await job.subject.suites.local!['counting']!(), job.workload, effort),
      complaints: { lines: 0, last: '' },
      stolen: 0.01,
    }),
    print: (text) => void printed.push(text),
    warn: (text) => void warned.push(text),
  };
  return { made, out: () => printed.join('\n'), err: () => warned.join('\n') };
}

describe('a run', () => {
  test('exits with code 0 if every subject handled what was sent', async () => {
    const { made, out } = world([honest]);
    expect(await bench(['local', '--quick'], made)).toBe(0);
    expect(out()).toContain('counting (messages/s)  honest');
  });

  test('prints an estimate of the time, and then its progress, apart from the results', async () => {
    const { made, err } = world([honest]);
    await bench(['local'], made);
    expect(err()).toMatch(/^Estimated time: about \d+ s, for 1 workload\.\n\[1\/1\] \d+ s: local counting honest$/);
  });

  test('warns about results affected by stderr output or CPU steal time', async () => {
    const { made, out } = world([honest]);
    await bench(['local'], made);
    expect(out()).not.toContain('WARNING');
    const complaints = { lines: 7, last: 'a slow message' };
    const run: World['run'] = async (...given) => ({ ...(await made.run(...given)), complaints, stolen: 0.384 });
    expect(await bench(['local'], { ...made, run })).toBe(0);
    expect(out()).toContain('WARNING honest counting: wrote 7 lines to stderr, the last: a slow message');
    expect(out()).toContain('WARNING honest counting: the host of this machine took 38% ');
  });

  test('rejects an unwritable output file before measuring', async () => {
    const { made, out, err } = world([honest]);
    const file = path.join(temporaryFile(), 'missing', 'figures.json');
    expect(await bench(['local', '--json', file], made)).toBe(2);
    expect(err()).toContain('Expected --json to name a file that can be written, got ');
    expect(out()).toBe('');
  });

  test('reports a subject that lost a message, continues and exits with code 1', async () => {
    const { made, out } = world([lossy, honest]);
    expect(await bench(['local', '--quick'], made)).toBe(1);
    expect(out()).toContain('FAILED lossy counting: Expected 500 operations to be handled, got 499');
    expect(out()).toMatch(/honest +1\.00M/);
  });

  test('skips an unavailable subject without failing', async () => {
    const { made, out } = world([absent, honest]);
    expect(await bench(['local'], made)).toBe(0);
    expect(out()).toContain('SKIPPED absent: Expected it here, found none');
  });

  test('measures the other subjects if one cannot be loaded, and exits with code 1', async () => {
    const { made, out, err } = world([honest], [{ name: 'nact', reason: 'Cannot find package' }]);
    expect(await bench(['local'], made)).toBe(1);
    expect(err()).toContain('FAILED nact: cannot be loaded: Cannot find package');
    expect(out()).toContain('honest');
  });

  test('prints the usage for an invalid option and exits with code 2', async () => {
    const { made, err } = world([honest]);
    expect(await bench(['locl'], made)).toBe(2);
    expect(await bench(['--subject', 'akka'], made)).toBe(2);
    expect(err()).toContain('got "locl"');
    expect(err()).toContain('got "akka"');
    expect(err()).toContain('Usage: npm run bench');
  });

  test('writes a JSON file with these keys, in this order, and no others', async () => {
    const file = temporaryFile();
    await bench(['local', '--quick', '--json', file], world([lossy, honest]).made);
    const document = JSON.parse(readFileSync(file, 'utf8')) as Document;
    expect(Object.keys(document)).toEqual(['machine', 'results']);
    expect(Object.keys(document.machine)).toEqual([
      'cpu',
      'cores',
      'memory',
      'os',
      'node',
      'erl',
      'date',
      'commit',
      'quick',
    ]);
    expect(document.machine.quick).toBe(true);
    expect(document.results.map((result) => Object.entries(result))).toEqual([
      Object.entries({
        suite: 'local',
        workload: 'counting',
        subject: 'honest',
        unit: 'messages/s',
        min: 1_000_000,
        median: 1_000_000,
        max: 1_000_000,
        samples: 3,
      }),
    ]);
  });
});

describe('the command', () => {
  const command = promisify(execFile);
  const run = (...argv: string[]) =>
    command(process.execPath, [path.join(import.meta.dirname, '..', 'run.ts'), ...argv]);

  test('--help shows the usage and measures nothing', async () => {
    expect((await run('--help')).stdout).toContain('Usage: npm run bench');
  });

  test('--list names every workload', async () => {
    const { stdout } = await run('--list');
    for (const workload of Object.values(SUITES).flat()) expect(stdout).toContain(`  ${workload.name}: `);
  });

  test('measures a prototype in a separate process and writes its results', async () => {
    const file = temporaryFile();
    await run('local', '--quick', '--workload', 'ping-pong', '--subject', 'limit:array-queue', '--json', file);
    const document = JSON.parse(readFileSync(file, 'utf8')) as Document;
    expect(document.results).toHaveLength(1);
    expect(document.results[0]).toMatchObject({ suite: 'local', workload: 'ping-pong', subject: 'limit:array-queue' });
    expect(document.results[0]!.median).toBeGreaterThan(0);
  });

  test.for([
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const)('keeps the finished workloads after %s', async ([signal, code]) => {
    const file = temporaryFile();
    const argv = ['local', '--quick', '--subject', 'limit:array-queue', '--json', file];
    const child = spawn(process.execPath, [path.join(import.meta.dirname, '..', 'run.ts'), ...argv]);
    const [closed, printed] = [once(child, 'close'), text(child.stdout)];
    for await (const line of createInterface(child.stderr)) if (line.startsWith('[2/')) child.kill(signal);
    expect(await closed).toEqual([code, null]);
    expect(await printed).toMatch(/ping-pong .* limit:array-queue/);
    expect(await printed).not.toContain('FAILED');
    expect((JSON.parse(readFileSync(file, 'utf8')) as Document).results[0]).toMatchObject({ workload: 'ping-pong' });
  });

  test('measures subjects that alternate', async () => {
    const file = temporaryFile();
    await run(
      'threads',
      '--quick',
      '--workload',
      'ping-pong-asleep',
      '--subject',
      'messageport,comlink',
      '--json',
      file,
    );
    const { results } = JSON.parse(readFileSync(file, 'utf8')) as Document;
    expect(results.filter(({ workload }) => workload === 'ping-pong-asleep')).toMatchObject([
      { subject: 'messageport', samples: 3 },
      { subject: 'comlink', samples: 3 },
    ]);
  });
});

describe('the registry', () => {
  test('every subject loads, has a unique name and implements only known workloads', async () => {
    const { subjects, broken } = await loadSubjects();
    expect(broken).toEqual([]);
    expect(new Set(subjects.map((it) => it.name)).size).toBe(subjects.length);
    const unknown = subjects.flatMap((it) =>
      Object.entries(it.suites).flatMap(([suite, workloads]) =>
        Object.keys(workloads).filter((name) => !SUITES[suite as 'local'].some((workload) => workload.name === name)),
      ),
    );
    expect(unknown).toEqual([]);
  });
});
