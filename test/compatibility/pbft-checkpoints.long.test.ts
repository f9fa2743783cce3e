import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { freePorts, hasNatsServer, startNats } from '@troupe/nats/testing';
import { PBFT_DEFAULTS } from '@troupe/pbft/service';
import { createRoster, generateKeys, type PbftStatus } from 'troupe/pbft';
import { expect, it, onTestFailed, vi } from 'vitest';
import { testDirectory } from '../directories.ts';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from './fixtures/releases.ts';
import { ROOT } from './fixtures/troupe.ts';

const processes = ['a', 'b', 'c', 'd'];
const INTERVAL = PBFT_DEFAULTS.checkpointInterval;

it.skipIf(!hasNatsServer() || !hasCommit(PREVIOUS_RELEASE))(
  'pbft: a large store skips checkpoints together with a replica of the previous release (needs nats-server and Git)',
  { tags: 'full', timeout: 600_000 },
  async () => {
    using release = checkOut(PREVIOUS_RELEASE, 'packages', 'package.json');
    await using broker = await startNats();
    using children = new DisposableStack();
    const keys = generateKeys({ nodes: processes });
    const ports = await freePorts(processes.length);
    const roster = createRoster(keys.replicas.map((each, at) => ({ ...each, address: `127.0.0.1:${ports[at]}` })));
    const shared = { servers: broker.urls, processes, directory: testDirectory(), keys, roster };
    const running = new Map<string, ChildProcess>();
    let log = '';
    onTestFailed(() => console.error(log));

    async function call(name: string, message: object | string): Promise<unknown[]> {
      const child = running.get(name) as ChildProcess;
      child.send(message);
      const exit = new AbortController();
      child.removeAllListeners('close').once('close', () => exit.abort());
      return (await once(child, 'message', exit))[0];
    }
    async function start(name: string, root: string): Promise<void> {
      const program = join(root, 'test/compatibility/fixtures/large-pbft-member.ts');
      const child = fork(program, { cwd: root, execArgv: [], silent: true, serialization: 'advanced' });
      children.defer(() => child.kill('SIGKILL'));
      for (const stream of [child.stdout, child.stderr]) stream?.on('data', (text) => (log += text));
      running.set(name, child);
      await call(name, { ...shared, name, key: keys.privateKeys[processes.indexOf(name)] });
    }
    /** Waits until all replicas of both groups have caught up, and checks how far they are past their checkpoints. */
    const expectSkipping = () =>
      vi.waitFor(
        async () => {
          for (const statuses of (await call('a', 'status')) as PbftStatus[][]) {
            expect(statuses.map(({ index }) => index)).toEqual(processes.map(() => statuses[0]?.index));
            for (const { lastExecuted, stableCheckpoint, dropped } of statuses) {
              expect(lastExecuted - stableCheckpoint).toBeGreaterThanOrEqual(INTERVAL);
              expect(dropped).not.toHaveProperty(['malformed message']);
            }
          }
        },
        { timeout: 60_000, interval: 500 },
      );

    await Promise.all(processes.map((name) => start(name, name === 'd' ? release.path : ROOT)));
    await call('d', 'load');
    await call('a', 'write');
    await expectSkipping();

    await call('d', 'stop');
    running.get('d')?.kill('SIGKILL');
    await start('d', ROOT);
    await call('d', 'write');
    await expectSkipping();
  },
);
