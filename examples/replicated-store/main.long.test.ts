import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

it('stays linearizable on five nodes while one leader is killed and another hangs', async () => {
  const main = fileURLToPath(new URL('./main.ts', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [main, '--nodes', '5', '--json']);
  const report = JSON.parse(stdout) as { readonly acknowledged: number };
  expect(report).toMatchObject({ nodes: 5, faults: [expect.anything(), expect.anything()], verdict: 'ok' });
  expect(report.acknowledged).toBeGreaterThan(0);
});
