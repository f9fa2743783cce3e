import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { testDirectory } from '../../directories.ts';

const TROUPE = join(import.meta.dirname, '../../../scripts/troupe.js');

it('draws HTTP requests and logs, and keeps the logs out of --json', () => {
  const html = join(testDirectory(), 'run.html');
  const args = [TROUPE, 'sim', './charges.fixture.ts', '--workers', '1', '--json', '--html', html];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: import.meta.dirname, encoding: 'utf8' });
  expect(status, stderr).toBe(1);
  expect(JSON.stringify(JSON.parse(stdout))).toContain('each order is charged once');
  expect(stderr).toContain('the scenario begins');
  expect(stderr).not.toContain('charging');
  const page = readFileSync(html, 'utf8');
  for (const text of ['POST /orders/', '201 Created', 'connection reset: bank.test to api', 'info: charging in 2024'])
    expect(page.includes(text), text).toBe(true);
  expect(new Set(page.match(/POST \/orders\/\d+/g)).size, 'the orders left after shrinking').toBe(1);
});
