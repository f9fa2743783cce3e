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
