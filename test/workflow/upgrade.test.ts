import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { defineWorkflow, start } from 'troupe/workflow';
import { expect, it, vi } from 'vitest';
import { simulateProcesses } from '../simulate.ts';

const Race = defineWorkflow(import.meta, 'Race', async (flow) => {
  await flow.waitFor('go');
  return await Promise.race([flow.waitFor('a'), flow.waitFor('b')]);
});

async function main() {
  const cluster = nats({ servers: '127.0.0.1:4222', name: 'upgrade', process: 'a' });
  const system = await createSystem({ defaults: '0.4', cluster });
  const workflows = await start(system, { workflows: [Race], storage: { directory: 'data' }, processes: ['a'] });
  return { workflows, remote: system.kernel.nodes.remote as { featureLevel: number } };
}

it('begins runs that release 0.3 can replay while the cluster has a process of it', { timeout: 60_000 }, () =>
  simulateProcesses<{ a: Awaited<ReturnType<typeof main>> }>(
    { processes: { a: main }, safetyTicks: 600_000, seed: 1 },
    async (world) => {
      await world.whenUp('a');
      const outcomes = await world.call('a', async ({ workflows, remote }) => {
        const level = vi.spyOn(remote, 'featureLevel', 'get').mockReturnValue(1);
        await workflows.begin(Race, undefined, { id: 'mixed' });
        const seen = [await workflows.delete(Race, 'mixed').catch((error) => error.code)];
        level.mockRestore();
        await workflows.begin(Race, undefined, { id: 'upgraded' });
        for (const id of ['mixed', 'upgraded']) {
          for (const name of ['b', 'a', 'go']) await workflows.send(Race, id, name, name);
          seen.push(await workflows.result(Race, id));
        }
        return seen;
      });
      expect(outcomes).toEqual(['TROUPE_WORKFLOW_FEATURE_UNAVAILABLE', 'a', 'b']);
    },
  ),
);
