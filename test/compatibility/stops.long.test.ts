import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import { expect, it, onTestFinished } from 'vitest';
import { until } from '../until.ts';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from './fixtures/releases.ts';
import { ROOT } from './fixtures/troupe.ts';

/** The tells of one ending: 20, and one from each of two `stopped` hooks. */
const TELLS = 22;

it('actors end beside a process of the previous release (needs NATS and the Git history)', async ({ skip }) => {
  skip(!hasCommit(PREVIOUS_RELEASE) || !hasNatsServer());
  using release = checkOut(PREVIOUS_RELEASE, 'packages');
  await using server = await startNats();
  async function start(root: string, name: string, peer: string) {
    const program = join(root, 'test/compatibility/fixtures/stopping-process.ts');
    const child = fork(program, [server.urls[0] as string, name, peer], { execArgv: [] });
    onTestFinished(() => void child.kill('SIGKILL'));
    await once(child, 'message');
    return async (command: string): Promise<{ refused: number; received?: number }> => {
      child.send(command);
      return (await once(child, 'message'))[0];
    };
  }
  const [old, current] = await Promise.all([start(release.path, 'old', 'new'), start(ROOT, 'new', 'old')]);
  await Promise.all([old('stop'), current('stop')]);
  await until(async () => ((await current('read')).received as number) >= TELLS);
  expect(await current('dispose')).toEqual({ refused: 0 });
  expect(await old('read')).toEqual({ refused: 0, received: 2 * TELLS });
});
