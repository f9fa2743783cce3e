import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, test } from 'vitest';
import { bench } from './bench.ts';
import { troupe } from './troupe.fixture.ts';

test('prints progress to stderr and a table to stdout', async () => {
  const { code, stdout, stderr } = await troupe(['bench', '--seconds', '0.1']);
  expect(stderr).toContain('Round 5 of 5');
  expect(stdout).toMatch(/Troupe +MessagePort +ratio\nthroughput \(messages\/s\)( +[1-9][\d,.]*){2} +[\d,.]+×\n/);
  expect(code).toBe(0);
});

test.each(['0', 'soon', '', '601'])('rejects --seconds %j', async (seconds) => {
  await expect(bench.run(['--seconds', seconds])).rejects.toThrow(`at most 600, got '${seconds}'`);
});

test.each([
  [['paxos'], "one of raft, pbft, dht, snapshot, entities, got 'paxos'"],
  [['raft', 'dht'], "got 'raft dht'"],
  [['raft', '--concurrency', '0'], "from 1 to 1000, got '0'"],
  [['raft', '--nodes', '3,,5'], "from 1 to 64, got ''"],
  [['raft', '--compare', import.meta.filename], 'an earlier --json run'],
  [['raft', '--fail-on', 'worse'], 'Name its JSON report with --compare'],
  [['raft', '--fail-on', 'better'], "one of worse, got 'better'"],
  [['--fail-on', 'worse'], '--fail-on applies only to'],
  [['--explain'], '--explain applies only to'],
  [['--profile', 'profiles'], '--profile applies only to'],
  [['raft', '--profile', import.meta.filename], 'Give --profile a writable directory'],
  [['./missing.ts'], 'does not exist'],
  [['dht', '--storage', 'tape'], "one of disk, memory, got 'tape'"],
  [['snapshot', '--storage', 'disk'], '--storage applies only to'],
  [['--concurrency', '2'], '--concurrency applies only to'],
])('rejects %j', async (args, text) => {
  await expect(bench.run(args)).rejects.toMatchObject({ name: 'UsageError', message: expect.stringContaining(text) });
});

test.each(['utf8', 'utf16le'] as const)('parses a baseline in %s with a byte order mark', async (encoding) => {
  const file = join(testDirectory(), 'before.json');
  writeFileSync(file, '\ufeff{ "results": [] }\r\n', encoding);
  await expect(bench.run(['raft', '--compare', file])).rejects.toThrow('it has no results');
});
