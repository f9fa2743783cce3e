import { execFile } from 'node:child_process';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';

it('stops only the member whose thread restarts after its file has been edited', async () => {
  const cwd = testDirectory();
  symlinkSync(join(import.meta.dirname, '../../node_modules'), join(cwd, 'node_modules'), 'junction');
  const program = join(import.meta.dirname, 'fixtures/edited-file.ts');
  const { stdout } = await promisify(execFile)(process.execPath, [program], { cwd, timeout: 60_000 });
  expect(JSON.parse(stdout)).toEqual(['TROUPE_STATE_DIFFERS', 300, 500]);
});
