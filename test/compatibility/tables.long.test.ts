import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { freePorts, hasNatsServer, startNats } from '@troupe/nats/testing';
import { createRoster, generateKeys } from 'troupe/pbft';
import { expect, it, onTestFailed } from 'vitest';
import { testDirectory } from '../directories.ts';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from './fixtures/releases.ts';
import { ROOT } from './fixtures/troupe.ts';

const processes = ['a', 'b', 'c', 'd'];
const onAllEngines = (value: unknown) => Array(5).fill(value);

it.skipIf(!hasNatsServer() || !hasCommit(PREVIOUS_RELEASE))(
  'compose: tables agree with members of the previous release (needs nats-server and Git)',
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

    async function call(name: string, message: object): Promise<unknown[]> {
      const child = running.get(name) as ChildProcess;
      child.send(message);
      const exit = new AbortController();
      child.removeAllListeners('close').once('close', () => exit.abort());
      return (await once(child, 'message', exit))[0];
    }
    async function start(name: string, root: string): Promise<void> {
      const program = join(root, 'test/compatibility/fixtures/table-member.ts');
      const child = fork(program, { cwd: root, execArgv: [], silent: true, serialization: 'advanced' });
      children.defer(() => child.kill('SIGKILL'));
      for (const stream of [child.stdout, child.stderr]) stream?.on('data', (text) => (log += text));
      running.set(name, child);
      await call(name, { ...shared, name, key: keys.privateKeys[processes.indexOf(name)] });
    }
    let count = 0;
    async function addThrough(names: string): Promise<void> {
      for (const name of names) expect(await call(name, ['add', count])).toEqual(onAllEngines(++count));
    }
    /** The member misses enough writes to need a snapshot from another. */
    async function replace(name: string, root: string): Promise<void> {
      await call(name, ['stop']);
      running.get(name)?.kill('SIGKILL');
      await addThrough('ab'.repeat(5));
      await start(name, root);
      await addThrough('abcd');
      const [text] = await call('a', ['text']);
      expect(await call(name, ['text'])).toEqual(onAllEngines(text));
    }

    // Neither release has a quorum alone.
    await Promise.all(processes.map((name) => start(name, name < 'c' ? ROOT : release.path)));
    await addThrough('abcd'.repeat(3));
    for (const name of 'ac') expect(await call(name, ['add', new Date(1)])).toEqual(onAllEngines(++count));
    await replace('c', release.path);
    await replace('c', ROOT);
    await replace('d', ROOT);
    expect(log).not.toMatch(/deterministic|differs/);
  },
);
