import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Report } from './run/report.ts';

function shop(...args: string[]) {
  return spawnSync(process.execPath, [join(import.meta.dirname, 'main.ts'), ...args], {
    encoding: 'utf8',
    timeout: 150_000,
  });
}

it('exits with 1 if a payment has no order, and reports only that', { timeout: 180_000 }, () => {
  const { status, stdout } = shop('--orders', '100', '--customers', '16', '--tamper', '--json');
  const { audit, passed, killed } = JSON.parse(stdout) as Report;
  const failed = Object.entries(audit).filter(([, found]) => found.length > 0);
  expect(failed).toEqual([['payments match the orders', ['none: expected 0, found 1']]]);
  expect([status, passed, killed.length]).toEqual([1, false, 2]);
});

it('exits with 2 and prints the usage if an option is invalid', { timeout: 60_000 }, () => {
  const { status, stderr } = shop('--orders', '0');
  expect([status, stderr]).toEqual([2, expect.stringMatching(/^Expected --orders .*Usage:/s)]);
});
