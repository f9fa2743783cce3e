import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { freePorts, hasNatsServer, startNats } from '@troupe/nats/testing';
import { createRoster, generateKeys } from 'troupe/pbft';
import { expect, it, onTestFailed, vi } from 'vitest';
import { testDirectory } from '../directories.ts';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from './fixtures/releases.ts';
import { ROOT } from './fixtures/troupe.ts';

const processes = ['a', 'b', 'c', 'd'];
/** Raft, Paxos and PBFT in a cluster, and PBFT between parties. */
const onAllEngines = (value: unknown) => Array(4).fill(value);

it.skipIf(!hasNatsServer() || !hasCommit(PREVIOUS_RELEASE))(
  'raft, paxos, pbft: a key-value store runs transactions with a member of the previous release (needs nats-server and Git)',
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
      const program = join(root, 'test/compatibility/fixtures/key-value-member.ts');
      const child = fork(program, { cwd: root, execArgv: [], silent: true, serialization: 'advanced' });
      children.defer(() => child.kill('SIGKILL'));
      for (const stream of [child.stdout, child.stderr]) stream?.on('data', (text) => (log += text));
      running.set(name, child);
      await call(name, { ...shared, name, key: keys.privateKeys[processes.indexOf(name)] });
    }
    const eventually = (check: () => Promise<void>) => vi.waitFor(check, { timeout: 60_000, interval: 1_000 });

    await Promise.all(processes.map((name) => start(name, name === 'd' ? release.path : ROOT)));
    expect(await call('d', 'put')).toEqual(onAllEngines(1));
    await eventually(async () => expect(await call('d', 'transact')).toEqual(onAllEngines(true)));
    expect(await call('a', 'keys')).toEqual(onAllEngines('first,x,y'));
    expect(await call('a', 'deleteRange')).toEqual(onAllEngines(2));
    expect(await call('a', 'leaseAndWatch')).toEqual(onAllEngines(1));
    expect(await call('d', 'keys')).toEqual(onAllEngines('first'));

    await eventually(async () => {
      const [replaced] = await Promise.all(processes.map((name) => call(name, 'replace d')));
      expect(replaced).toEqual(['replaced', 'replaced', 'TROUPE_SERVICE_UNSUPPORTED']);
    });

    await call('d', 'stop');
    running.get('d')?.kill('SIGKILL');
    await start('d', ROOT);
    expect(await call('a', 'transact')).toEqual(onAllEngines(true));
    expect(await call('d', 'keys')).toEqual(onAllEngines('first,x,y'));
    expect(await call('a', 'deleteRange')).toEqual(onAllEngines(2));
    expect(await call('d', 'keys')).toEqual(onAllEngines('first'));
    expect(log).not.toMatch(/deterministic|differs/);
  },
);
