import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hasPostgres, startPostgres } from '../entity/postgres.fixture.ts';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from './fixtures/releases.ts';
import { ROOT } from './fixtures/troupe.ts';

const KEYS = Array.from({ length: 16 }, (_, index) => `${index}`);

it.skipIf(!hasPostgres || !hasCommit(PREVIOUS_RELEASE))(
  'durable: hosts of two releases share entities and runs, while each of them joins and leaves',
  { timeout: 300_000 },
  async () => {
    await using server = await startPostgres();
    using release = checkOut(PREVIOUS_RELEASE, 'packages');
    async function startHost(root: string, name: string): Promise<ChildProcess> {
      const program = join(root, 'test/compatibility/fixtures/postgres-durable-host.ts');
      const host = fork(program, [server.connectionString, name], { execArgv: [] });
      onTestFinished(() => void host.kill('SIGKILL'));
      await once(host, 'message');
      return host;
    }
    const stop = async (host: ChildProcess) => host.send('stop') && (await once(host, 'exit'));
    let rounds = 0;
    async function callDuring<T>(host: ChildProcess, change: Promise<T>): Promise<T> {
      let isDone = false;
      void change.then(() => (isDone = true));
      for (let later = 0; later < 2; later += Number(isDone)) {
        host.send(KEYS);
        rounds++;
        expect((await once(host, 'message'))[0]).toEqual(KEYS.map(() => rounds));
      }
      return await change;
    }
    async function expectEventsAfterBegins(host: ChildProcess, prefix: string) {
      const orders = KEYS.map((key) => prefix + key);
      host.send({ orders });
      expect((await once(host, 'message'))[0]).toEqual(orders);
    }
    const old = await startHost(release.path, 'old');
    const next = await callDuring(old, startHost(ROOT, 'next'));
    await expectEventsAfterBegins(next, 'beside');
    await callDuring(next, stop(old));
    await expectEventsAfterBegins(next, 'after');
    const back = await callDuring(next, startHost(release.path, 'old'));
    await callDuring(back, stop(next));
  },
);
