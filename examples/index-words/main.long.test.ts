import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'troupe-main-'));
  writeFileSync(join(folder, 'text'), 'one two two');
});
afterAll(() => rmSync(folder, { recursive: true }));

interface Outcome {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

function start(args: readonly string[]) {
  return spawn(process.execPath, [join(import.meta.dirname, 'main.ts'), ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
}

/** @param interrupt A signal to send when the program first writes to stderr. */
async function run(args: readonly string[], interrupt?: NodeJS.Signals): Promise<Outcome> {
  const child = start(args);
  let stdout = '';
  let stderr = '';
  child.stdout.on('data', (chunk) => {
    stdout += chunk;
  });
  child.stderr.on('data', (chunk) => {
    stderr += chunk;
  });
  if (interrupt !== undefined) child.stderr.once('data', () => child.kill(interrupt));
  const [code] = (await once(child, 'close')) as [number | null];
  return { code, stdout, stderr };
}

describe('npm start', () => {
  it('prints one JSON object and exits with code 0 if the counts are equal', async () => {
    const { code, stdout } = await run([folder, '--nodes', '2', '--json']);
    const report = JSON.parse(stdout);
    expect(report).toMatchObject({
      identifiers: { total: 3, different: 2 },
      top: [
        { word: 'two', count: 2 },
        { word: 'one', count: 1 },
      ],
      supervision: { killed: 'n2' },
      proof: { isEqual: true },
    });
    expect(stdout.trim()).not.toContain('\n');
    expect(code).toBe(0);
  });

  it('prints the results, the supervisor’s actions and the proof', async () => {
    const { code, stdout, stderr } = await run([folder, '--nodes', '2']);
    expect(stdout).toMatch(/Indexed 1 text files/);
    expect(stdout).toMatch(/n2 went down: it was killed/);
    expect(stdout).toMatch(/Restarted: reader-1/);
    expect(stdout).toMatch(/Proof: equal/);
    expect(stderr).toMatch(/n2 is up again/);
    expect(code).toBe(0);
  });

  it('keeps its exit code if the reader closes the pipe', async () => {
    const child = start([folder, '--nodes', '2']);
    child.stdout.destroy();
    child.stderr.once('data', () => child.stderr.destroy());
    expect(await once(child, 'exit')).toEqual([0, null]);
  });

  it('prints the usage and exits with code 2 for an invalid option', async () => {
    const { code, stdout, stderr } = await run(['--nodes', 'many']);
    expect(stderr).toMatch(/Expected --nodes to be an integer from 1 to 64, got 'many'\.\n\nUsage/);
    expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
  });

  it('prints errors as one JSON object with --json', async () => {
    const { code, stdout, stderr } = await run(['--nodes', 'many', '--json']);
    expect(JSON.parse(stdout)).toEqual({
      error: { name: 'UsageError', message: "Expected --nodes to be an integer from 1 to 64, got 'many'." },
    });
    expect({ code, stderr }).toEqual({ code: 2, stderr: '' });
  });

  it.each([
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const)('shuts down cleanly on %s', async (signal, expected) => {
    const { code, stdout, stderr } = await run([], signal);
    expect(stderr).toMatch(new RegExp(`Stopped cleanly: interrupted by ${signal}\\.\n$`));
    expect({ code, stdout }).toEqual({ code: expected, stdout: '' });
  });
});
