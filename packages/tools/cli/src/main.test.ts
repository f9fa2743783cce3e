import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { MAIN, troupe } from './troupe.fixture.ts';

const run = promisify(execFile);

test('--help lists the commands and exits with code 0', async () => {
  const { code, stdout } = await troupe(['--help']);
  expect(code).toBe(0);
  expect(stdout).toContain('doctor');
});

test('an unknown command or invalid option is explained, with exit code 2', async () => {
  expect(await troupe(['dance'])).toMatchObject({ code: 2, stderr: expect.stringContaining("got 'dance'") });
  expect(await troupe(['doctor', '--nodes', 'many'])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("got 'many'"),
  });
  expect(await troupe(['doctor', '--fast'])).toMatchObject({
    code: 2,
    stderr: "troupe: Invalid arguments for doctor: Unknown option '--fast'. Try: troupe doctor --help\n",
  });
});

test('on an unsupported Node.js version, --help works and commands report the version', async () => {
  // Imitate Node.js 20.
  const old = `import module from 'node:module';
    delete module.enableCompileCache;
    module.syncBuiltinESMExports();
    Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '20.20.2' } });`;
  const onOldNode = ['--import', `data:text/javascript,${encodeURIComponent(old)}`, MAIN];
  expect((await run(process.execPath, [...onOldNode, '--help'])).stdout).toContain('doctor');
  await expect(run(process.execPath, [...onOldNode, 'sim', 'raft'])).rejects.toMatchObject({
    stderr: expect.stringContaining('TroupeError: Troupe needs Node.js 26 or later, but this is 20.20.2.'),
  });
});

test('--json prints an error as one JSON object', async () => {
  const { code, stdout, stderr } = await troupe(['doctor', '--json', '--nodes', 'many']);
  expect(JSON.parse(stdout)).toMatchObject({
    ok: false,
    error: { name: 'UsageError', message: expect.stringContaining("got 'many'") },
  });
  expect({ code, stderr }).toEqual({ code: 2, stderr: '' });
});

test('exits quietly if the reader closes the pipe early', async () => {
  const { code, stderr } = await troupe(['doctor', '--nodes', '1'], ({ stdout }) =>
    stdout?.once('data', () => stdout.destroy()),
  );
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  // As with `2>&1 | head`.
  expect(await troupe(['dance'], (child) => child.stderr?.destroy())).toMatchObject({ code: 2 });
});

test('doctor reports a working machine as JSON and exits', async () => {
  const { code, stdout } = await troupe(['doctor', '--nodes', '1', '--json']);
  const report = JSON.parse(stdout) as { ok: boolean; findings: { what: string; ok: boolean }[] };
  expect(report.findings.filter(({ ok }) => !ok)).toEqual([]);
  expect(report.ok).toBe(true);
  expect(code).toBe(0);
  expect(report.findings.map(({ what }) => what)).toContain('n1: killed, restarted, its actor answers again');
});

test('backup and members check their arguments before they connect', async () => {
  const wrong = [
    [['backup', 'locks', '--name', 'shop'], 'Expected a SERVICE and a FILE'],
    [['members', 'replace', '--name', 'shop'], 'replace takes one PROCESS'],
    [['members', 'list'], '--name'],
  ] as const;
  for (const [args, text] of wrong)
    expect(await troupe([...args])).toMatchObject({ code: 2, stderr: expect.stringContaining(text) });
});
