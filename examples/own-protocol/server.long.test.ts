import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import { defineService } from 'troupe/service';
import { expect, it, vi } from 'vitest';
import { abd, Register } from './register.ts';

const Other = defineService(import.meta, 'Other', abd);
const patiently = { timeout: 60_000 };

it.skipIf(!hasNatsServer())('runs across three processes, of which one stays down (needs nats-server)', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'troupe-register-'));
  await using broker = await startNats();
  const servers = broker.urls[0] as string;
  const running: ChildProcess[] = [];
  const launch = (name: string): Promise<unknown> => {
    const child = fork(new URL('./server.ts', import.meta.url), [servers, name, join(folder.path, name)], {
      execArgv: [],
    });
    running.push(child);
    return new Promise((resolve, reject) => child.once('message', resolve).once('exit', reject));
  };
  const killAll = () => Promise.all(running.splice(0).map((child) => child.kill('SIGKILL') && once(child, 'exit')));
  await using _ = { [Symbol.asyncDispose]: async () => void (await killAll()) };

  await Promise.all(['a', 'b', 'c'].map(launch));
  const cluster = nats({ servers, name: 'register', process: 'client' });
  await using system = await createSystem({
    cluster,
    logLevel: 'fatal',
    handleSigterm: false,
  });
  using register = await vi.waitFor(() => Register.attach(system), patiently);
  await expect(Other.attach(system, { name: 'Register' })).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  await register.request({ kind: 'write', value: 'red' }, { member: 'c', ...patiently });

  await killAll();
  // The first process to return starts without a majority.
  await launch('a');
  await expect(register.request({ kind: 'read' }, { timeout: 300 })).rejects.toThrow('had no effect');
  await launch('b');
  expect((await register.request({ kind: 'read' }, { member: 'b', ...patiently })).value).toBe('red');
  await register.request({ kind: 'write', value: 'blue' }, { member: 'b', ...patiently });
  expect((await register.request({ kind: 'read' }, patiently)).value).toBe('blue');
  const status = await register.status();
  expect([...status.keys()]).toEqual(['a', 'b', 'c']);
  expect(status.get('c')).toBeInstanceOf(Error);
});
