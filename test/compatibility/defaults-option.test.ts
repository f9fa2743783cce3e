/** The manual of the previous release shows the option `defaults`, which has no effect. */
import { createSystem } from 'troupe';
import { defineBenchmark } from 'troupe/bench';
import { createClient } from 'troupe/client';
import * as raft from 'troupe/raft';
import { testSystem } from 'troupe/testkit';
import { describe, expect, it } from 'vitest';
import { simulateProcesses } from '../simulate.ts';

type Defaults = 'recommended' | '0.4';

const USES: Record<string, (defaults: Defaults) => Promise<unknown>> = {
  createSystem: async (defaults) => (await createSystem({ defaults, nodes: 'inline' }))[Symbol.asyncDispose](),
  testSystem: async (defaults) => testSystem({ defaults })[Symbol.asyncDispose](),
  createClient: async (defaults) => void createClient({ defaults, url: 'http://localhost/api', user: null }),
  defineBenchmark: async (defaults) => defineBenchmark({ defaults, setup() {}, run() {} }),
  'a simulation of processes': (defaults) => simulateProcesses({ defaults, processes: { a() {} } }, async () => {}),
  'raft.restore': (defaults) =>
    raft
      .restore('missing', { defaults, name: 'new', nodes: ['a'], directory: 'unused' })
      .catch((error) => error.code === 'TROUPE_RAFT_BACKUP_MISSING' || Promise.reject(error)),
};

describe.each(Object.entries(USES))('the option defaults of %s', (_name, use) => {
  it.each(['recommended', '0.4'] as const)('may be %s', (defaults) =>
    expect(use(defaults).then(() => 'accepted')).resolves.toBe('accepted'),
  );

  it.each(['0.2', '0.3'])('names the upgrade guide if it is %s', (defaults) =>
    expect(use(defaults as never)).rejects.toThrow('docs/guides/upgrading.md'),
  );
});
