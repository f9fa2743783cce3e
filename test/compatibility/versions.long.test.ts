import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { hasNatsServer, startNats } from '@troupe/nats/testing';
import { generateKeys } from 'troupe/pbft';
import { expect, it, onTestFailed, vi } from 'vitest';
import { testDirectory } from '../directories.ts';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from './fixtures/releases.ts';
import { ROOT } from './fixtures/troupe.ts';

const processes = ['a', 'b', 'c', 'd'];
const onAllEngines = (value: unknown) => Array(4).fill(value);

it.skipIf(!hasNatsServer() || !hasCommit(PREVIOUS_RELEASE))(
  'replication: a machine switches its version beside members of the previous release (needs nats-server and Git)',
  { tags: 'full', timeout: 600_000 },
  async () => {
    using release = checkOut(PREVIOUS_RELEASE, 'packages', 'package.json');
    await using broker = await startNats();
    using children = new DisposableStack();
    const shared = {
      servers: broker.urls,
      processes,
      directory: testDirectory(),
      keys: generateKeys({ nodes: processes }),
    };
    const running = new Map<string, ChildProcess>();
    let log = '';
    onTestFailed(() => console.error(log));

    async function call(name: string, message: object): Promise<unknown[]> {
      const child = running.get(name) as ChildProcess;
      child.send(message);
      const exit = new AbortController();
      child.removeAllListeners('close').once('close', () => exit.abort());
      return (await once(child, 'message', exit))[0];
    }
    async function deploy(name: string, root: string, version: 1 | 2): Promise<void> {
      if (running.has(name)) await call(name, ['stop']);
      running.get(name)?.kill('SIGKILL');
      const program = join(root, 'test/compatibility/fixtures/versioned-member.ts');
      const child = fork(program, [`${version}`], { cwd: root, execArgv: [], silent: true, serialization: 'advanced' });
      children.defer(() => child.kill('SIGKILL'));
      for (const stream of [child.stdout, child.stderr]) stream?.on('data', (text) => (log += text));
      running.set(name, child);
      await call(name, { ...shared, name });
    }

    const rootOf = (name: string): string => (name < 'c' ? ROOT : release.path);
    // The founders differ, so the group starts at version 1.
    await Promise.all(processes.map((name) => deploy(name, rootOf(name), name < 'c' ? 2 : 1)));
    expect(await call('a', ['add'])).toEqual(onAllEngines(1));
    expect(await call('d', ['add'])).toEqual(onAllEngines(2));
    for (const name of 'cd') await deploy(name, release.path, 2);
    const untilAtTwo = (...command: unknown[]) =>
      vi.waitFor(async () => expect(await call('a', command)).toEqual(onAllEngines(2)), {
        timeout: 120_000,
        interval: 1_000,
      });
    await untilAtTwo('rehearse');
    expect(await call('d', ['add'])).toEqual(onAllEngines(3));
    await untilAtTwo('upgrade', []);
    expect(await call('d', ['add'])).toEqual(onAllEngines(113));
    await deploy('d', ROOT, 2);
    expect(await call('d', ['add'])).toEqual(onAllEngines(123));
    expect(log).not.toMatch(/deterministic|differs|other results/);
  },
);
