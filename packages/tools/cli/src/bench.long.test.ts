import { readdirSync } from 'node:fs';
import { testDirectory } from '@troupe/test/directories';
import { expect, onTestFinished, test, vi } from 'vitest';
import { raft } from './bench-workloads.ts';
import { troupe } from './troupe.fixture.ts';

for (const workload of ['raft', 'pbft', 'dht', 'snapshot', 'entities'])
  test(`measures and checks ${workload}`, { tags: 'full' }, async () => {
    const { code, stdout, stderr } = await troupe(['bench', workload, '--seconds', '0.2', '--json']);
    const report = JSON.parse(stdout);
    expect(report).toMatchObject({ version: 1, ok: true, workload });
    expect(report.operationsPerSecond).toBeGreaterThan(0);
    expect(report.latencyP99Microseconds).toBeGreaterThanOrEqual(report.latencyP50Microseconds);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  });

test('SIGINT prints partial results and removes the temporary files', async () => {
  const directory = testDirectory();
  vi.stubEnv('TMPDIR', directory);
  onTestFinished(() => {
    vi.unstubAllEnvs();
  });
  const stores = (): string[] => readdirSync(directory).filter((name) => name.startsWith('troupe-bench-'));
  let during: string[] = [];
  const { code, stdout } = await troupe(['bench', 'raft', '--seconds', '600'], (child) =>
    child.stderr?.on('data', (text) => {
      if (!String(text).includes('Warming up')) return;
      during = stores();
      child.kill('SIGINT');
    }),
  );
  expect(stdout).toContain('Interrupted after');
  expect([code, during.length, stores()]).toEqual([130, 1, []]);
});

test('a lost write is reported', async () => {
  const store = { write: async () => {}, read: async () => '6 payload' };
  const verdict = await raft.check?.(store, { operations: 13, failed: 0, counts: [6, 7], payload: 'payload' });
  expect(verdict).toBe('key-1 holds 6 after 7 acknowledged writes.');
});
