import { execFile } from 'node:child_process';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';

async function outputOf(fixture: string, ...given: string[]): Promise<string> {
  const cwd = testDirectory();
  symlinkSync(join(import.meta.dirname, '../../node_modules'), join(cwd, 'node_modules'), 'junction');
  const program = join(import.meta.dirname, 'fixtures', fixture);
  return (await promisify(execFile)(process.execPath, [program, ...given], { cwd, timeout: 60_000 })).stdout;
}

it('stops only the member whose thread restarts after its file has been edited', async () => {
  expect(JSON.parse(await outputOf('edited-file.ts'))).toEqual(['TROUPE_STATE_DIFFERS', 300, 500]);
});

it.each([
  ['raft', 'replacement'],
  ['paxos', 'replacement'],
  ['pbft', 'restart'],
])('%s runs no command with an edit that a member loads at its %s', async (protocol, event) => {
  expect(await outputOf('edited-thread.ts', protocol, event)).toBe('300\n');
});
