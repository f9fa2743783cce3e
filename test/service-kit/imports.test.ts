import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

it('troupe/service does not load the simulator', async () => {
  const program = `
    import module from 'node:module';
    module.registerHooks({ load: (url, context, next) => (console.log(url), next(url, context)) });
    await import('troupe/service');`;
  const options = { cwd: import.meta.dirname };
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], options);
  expect(stdout).toContain('/define/define-service.ts');
  expect(stdout).not.toContain('/packages/testing/sim/');
});
