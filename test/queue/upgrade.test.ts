import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { start } from 'troupe/queue';
import { expect, it, vi } from 'vitest';
import { simulateProcesses } from '../simulate.ts';
import { Jobs } from './fixtures/definitions.ts';

async function main() {
  const system = await createSystem({ cluster: nats({ servers: '127.0.0.1:4222', name: 'upgrade', process: 'a' }) });
  const queues = await start(system, { queues: [Jobs], storage: { directory: 'data' }, processes: ['a'] });
  return { queues, remote: system.kernel.nodes.remote as { featureLevel: number } };
}

it('enqueues, but rejects the new calls while the cluster has a process of 0.2', { timeout: 60_000 }, () =>
  simulateProcesses<{ a: Awaited<ReturnType<typeof main>> }>(
    { processes: { a: main }, safetyTicks: 600_000, seed: 1 },
    async (world) => {
      await world.whenUp('a');
      const outcomes = await world.call('a', async ({ queues, remote }) => {
        const level = vi.spyOn(remote, 'featureLevel', 'get').mockReturnValue(0);
        const { id } = await queues.enqueue(Jobs, 1);
        const code = await queues.cancel(Jobs, id).catch((error) => error.code);
        level.mockRestore();
        return [code, await queues.cancel(Jobs, id)];
      });
      expect(outcomes).toEqual(['TROUPE_SERVICE_UNSUPPORTED', 'ready']);
    },
  ),
);
