import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { defineWorkflow, start } from 'troupe/workflow';
import { expect, it, vi } from 'vitest';
import { simulateProcesses } from '../simulate.ts';

const Racing = defineWorkflow(import.meta, 'Racing', (flow) => flow.race([flow.waitFor('e'), flow.sleep(600_000)]));

async function main() {
  const system = await createSystem({ cluster: nats({ servers: '127.0.0.1:4222', name: 'upgrade', process: 'a' }) });
  const workflows = await start(system, { workflows: [Racing], storage: { directory: 'data' }, processes: ['a'] });
  const level = vi
    .spyOn(system.kernel.nodes.remote as { featureLevel: number }, 'featureLevel', 'get')
    .mockReturnValue(0);
  return { workflows, level };
}

it('holds back new features while the cluster has a process of 0.2', { timeout: 60_000 }, () =>
  simulateProcesses<{ a: Awaited<ReturnType<typeof main>> }>(
    { processes: { a: main }, safetyTicks: 600_000, seed: 1 },
    async (world) => {
      await world.whenUp('a');
      const outcomes = await world.call(
        'a',
        async ({ workflows, level }) => {
          const code = await workflows.schedules(Racing).catch((error) => error.code);
          const id = await workflows.begin(Racing, undefined);
          await workflows.send(Racing, id, 'e', 'kept');
          const { length } = await workflows.list({ status: 'waiting' });
          level.mockRestore();
          return [code, length, await workflows.result(Racing, id)];
        },
        { timeout: 60_000 },
      );
      expect(outcomes).toEqual(['TROUPE_WORKFLOW_FEATURE_UNAVAILABLE', 1, 'kept']);
    },
  ),
);
