import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { hasNatsServer, startNats } from '@troupe/nats/testing';
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { attach } from 'troupe/saga';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { effectsIn, keysOf, Recorded } from './fixtures/recorded.ts';

const MEMBER = join(import.meta.dirname, 'fixtures/member.ts');
const FAULTS = process.env['TROUPE_LONG'] === 'short' ? (['SIGKILL'] as const) : (['SIGSTOP', 'SIGKILL'] as const);

describe.skipIf(!hasNatsServer())('sagas in a cluster (needs nats-server)', () => {
  it('finishes every saga when the process of the orchestrator is paused or killed', { timeout: 240_000 }, async () => {
    const directory = testDirectory();
    await using broker = await startNats();
    await using cleanup = new AsyncDisposableStack();
    const members = new Map<string | undefined, ChildProcess>();
    const ready = ['a', 'b', 'c'].map(async (name) => {
      const args = [MEMBER, broker.urls[0] as string, name, directory];
      const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] });
      const closed = once(child, 'close');
      members.set(name, child);
      cleanup.defer(async () => {
        child.kill('SIGKILL');
        await closed;
      });
      expect(String(await Promise.race([once(child.stdout, 'data'), closed]))).toBe('ready\n');
    });
    await Promise.all(ready);
    const cluster = nats({ servers: broker.urls, name: 'sagas', process: 'client' });
    await using system = await createSystem({
      cluster,
      definitions: [],
      logLevel: 'fatal',
      handleSigterm: false,
    });
    const sagas = await attach(system, { saga: Recorded });

    const statuses = new Map<string, string>();
    let count = 0;
    let isRunning = true;
    const client = async (): Promise<void> => {
      while (isRunning) {
        const isDeclined = ++count % 3 === 0;
        const { id, status } = await sagas.run({ isDeclined }, { id: `saga-${count}` });
        expect(status).toBe(isDeclined ? 'compensated' : 'completed');
        statuses.set(id, status);
      }
    };
    const clients = Promise.all(Array.from({ length: 8 }, client));
    const progress = (target = statuses.size + 24) => Promise.race([clients, until(() => statuses.size >= target)]);
    const metrics = () => sagas.metrics({ timeout: 60_000 });

    await progress();
    for (const signal of FAULTS) {
      const former = (await metrics()).process;
      members.get(former)?.kill(signal);
      await progress();
      expect((await metrics()).process).not.toBe(former);
      // The former orchestrator continues with its old state, and the log must fence it.
      if (signal === 'SIGSTOP') members.get(former)?.kill('SIGCONT');
      await progress();
    }
    isRunning = false;
    await clients;

    expect(new Map((await sagas.list()).map(({ id, status }) => [id, status]))).toEqual(statuses);
    const completed = [...statuses.keys()].filter((id) => statuses.get(id) === 'completed');
    expect(effectsIn(join(directory, 'calls'))).toEqual(keysOf(completed));
  });
});
