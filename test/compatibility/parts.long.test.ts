import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { hasNatsServer, startNats } from '@troupe/nats/testing';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from './fixtures/releases.ts';
import { ROOT } from './fixtures/troupe.ts';

it.skipIf(!hasNatsServer() || !hasCommit(PREVIOUS_RELEASE))(
  'compose: a table in uses forms a quorum with a member of the previous release (needs nats-server and Git)',
  { timeout: 120_000 },
  async () => {
    using release = checkOut(PREVIOUS_RELEASE, 'packages', 'package.json');
    await using broker = await startNats();
    using children = new DisposableStack();
    const roots = { a: ROOT, b: release.path };
    const shared = { servers: broker.urls, processes: Object.keys(roots), directory: testDirectory() };
    const tickets = Object.entries(roots).map(async ([name, root]) => {
      const child = fork(join(root, 'test/compatibility/fixtures/part-member.ts'), { cwd: root, execArgv: [] });
      children.defer(() => child.kill('SIGKILL'));
      child.send({ ...shared, name });
      return (await once(child, 'message'))[0];
    });
    expect((await Promise.all(tickets)).sort()).toEqual([1, 2]);
  },
);
