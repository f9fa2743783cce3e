/** Injected bugs, which `replacement` must find. Each makes health report ok before a member has been repaired. */
import { mutationBug } from '../../mutations.ts';
import { methodBug, type ServiceBug } from './method.bug.ts';

export const bugs: readonly ServiceBug[] = [
  methodBug({
    id: 'pbft-health-1',
    what: 'a replica with a new store is healthy although it keeps the fetched batches only in memory',
    service: 'pbft',
    method: ['pbft/src/service/handle.ts', 'PbftHandle', 'fullStatus'],
    async replacement(fullStatus, options: object) {
      const statuses = (await fullStatus(options)) as Map<string, { gapsIn?: string }>;
      for (const status of statuses.values()) delete status.gapsIn;
      return statuses;
    },
  }),
  {
    ...mutationBug('pbft-health-2', 'a replica looks for a gap only in the last batch that it has executed', {
      'pbft/src/core/status.ts': [
        '«sequence > stable.sequence»; sequence--',
        'sequence > Math.max(stable.sequence, lastExecuted - 1)',
      ],
    }),
    service: 'pbft',
  },
  methodBug({
    id: 'dht-health-1',
    what: 'a store is healthy although the voter of a refilled member has not rejoined',
    service: 'dht',
    method: ['dht/src/service/controller.ts', 'Controller', 'health'],
    replacement: async (health, timeout: number) => ({ ...((await health(timeout)) as object), missingVoters: 0 }),
  }),
];
