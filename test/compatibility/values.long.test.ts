import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { freePorts } from '@troupe/nats/testing';
import { createRoster, generateKeys, type PbftStatus } from 'troupe/pbft';
import { expect, it, onTestFailed, vi } from 'vitest';
import { testDirectory } from '../directories.ts';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from './fixtures/releases.ts';
import { ROOT } from './fixtures/troupe.ts';

const names = ['a', 'b', 'c', 'd'];
const WAIT = { timeout: 120_000, interval: 500 };
const LARGE = { rows: Array.from({ length: 30 }, (_, id) => ({ id })) };

it.skipIf(!hasCommit(PREVIOUS_RELEASE))(
  'pbft: parties take every value and keep equal checkpoints beside the previous release (needs Git)',
  { tags: 'full', timeout: 600_000 },
  async () => {
    using release = checkOut(PREVIOUS_RELEASE, 'packages', 'package.json');
    using children = new DisposableStack();
    const keys = generateKeys({ nodes: names });
    const ports = await freePorts(2 * names.length);
    const rosters = [0, names.length].map((first) =>
      createRoster(keys.replicas.map((each, at) => ({ ...each, address: `127.0.0.1:${ports[first + at]}` }))),
    );
    const directory = testDirectory();
    const running = new Map<string, ChildProcess>();
    let log = '';
    onTestFailed(() => console.error(log));

    async function call(name: string, message: object): Promise<unknown> {
      const child = running.get(name) as ChildProcess;
      child.send(message);
      return (await once(child, 'message'))[0][0];
    }
    async function start(name: string, root: string): Promise<void> {
      const program = join(root, 'test/compatibility/fixtures/values-party.ts');
      const child = fork(program, { cwd: root, execArgv: [], silent: true, serialization: 'advanced' });
      children.defer(() => child.kill('SIGKILL'));
      for (const stream of [child.stdout, child.stderr]) stream?.on('data', (text) => (log += text));
      running.set(name, child);
      await call(name, { directory, rosters, key: keys.privateKeys[names.indexOf(name)] });
    }
    /** A replica's checkpoint becomes stable only if a quorum has the same digest. */
    const expectEqualCheckpoints = () =>
      vi.waitFor(async () => {
        for (const statuses of (await call('a', ['status'])) as PbftStatus[][]) {
          const positions = statuses.map(({ index, stableCheckpoint }) => [index, stableCheckpoint]);
          expect(positions).toEqual(names.map(() => positions[0]));
          expect(statuses[0]?.stableCheckpoint).toBeGreaterThan(0);
        }
      }, WAIT);

    // With two parties on each release, no quorum forms unless both releases agree.
    await Promise.all(names.map((name) => start(name, 'ab'.includes(name) ? ROOT : release.path)));
    for (const name of ['a', 'd'])
      for (const path of ['store', 'echo'])
        for (const value of [LARGE, Buffer.of(1), [new Date(2)]])
          expect(await call(name, [path, value])).toStrictEqual(value);
    await expectEqualCheckpoints();
  },
);
