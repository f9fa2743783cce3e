import { fork } from 'node:child_process';
import { once } from 'node:events';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import { expect, it, onTestFinished } from 'vitest';
import { keysOf } from '../dht/fixtures/simulate.ts';
import type { Command } from './fixtures/member-process.ts';

const keys = keysOf(100);
const POLL_OPTIONS = { timeout: 60_000 };

async function startProcess(server: string, name: string) {
  const child = fork(new URL('./fixtures/member-process.ts', import.meta.url), [server, name]);
  onTestFinished(() => void child.kill('SIGKILL'));
  child.on('exit', (code) => code !== null && child.emit('error', new Error(`'${name}' exited with code ${code}.`)));
  await once(child, 'message');
  async function call(command: Command): Promise<unknown> {
    child.send([command, keys]);
    return (await once(child, 'message'))[0].result;
  }
  return { call, kill: () => child.kill('SIGKILL') };
}

it.skipIf(!hasNatsServer())(
  'counts exactly, invalidates near caches and fails over a role while real processes join and are killed',
  { tags: 'full' },
  async () => {
    await using broker = await startNats();
    const start = (name: string) => startProcess(broker.urls[0] as string, name);
    const [a, b, c] = await Promise.all([start('a'), start('b'), start('c')]);
    await Promise.all([a, b, c].map(({ call }) => call('increment')));
    await expect.poll(() => c.call('read'), POLL_OPTIONS).toEqual(keys.map(() => 3));
    await expect.poll(() => c.call('leader'), POLL_OPTIONS).toBe('a');

    const d = await start('d');
    await expect.poll(() => d.call('shares'), POLL_OPTIONS).toBe(4);
    for (let round = 0; round < 10; round++) {
      const sums = b.call('increment');
      if (round === 5) a.kill();
      await sums;
    }
    for (const { call } of [c, d]) {
      await expect.poll(() => call('read'), POLL_OPTIONS).toEqual(keys.map(() => 13));
      await expect.poll(() => call('leader'), POLL_OPTIONS).toBe('b');
    }
  },
);
