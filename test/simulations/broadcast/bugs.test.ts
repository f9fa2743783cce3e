import { coreRunnable, RandomChooser } from '@troupe/sim';
import { describe, expect, it } from 'vitest';
import type { Bug } from './ledger.bug.ts';

const COMPLETE = 'running members have every accepted or delivered message';
const REPLAYED = 'a restart replays the same deliveries';

/** The property that each bug breaks. */
const BROKEN: Readonly<Record<string, string>> = {
  'deliver-before-sync': REPLAYED,
  // The member fails, because it lacks messages that it has acknowledged.
  'ack-before-sync': 'TROUPE_CORE_OPTIONS',
  'no-relay': COMPLETE,
  'no-compaction': 'logs are compacted',
  'causes-forgotten': 'deliveries are in causal order',
  'incarnation-reused': COMPLETE,
  'sessions-forgotten': REPLAYED,
  'no-resubmission': 'every broadcast is answered',
  'epoch-before-sync': 'an epoch that a member has announced is durable',
  'epochs-ignored': 'all trust the running member that has restarted least',
};

describe.each(['fifo', 'causal', 'total-order', 'leadership'])('the simulation durable-%s', async (name) => {
  const { default: simulation } = await import(`./durable-${name}.ts`);
  const { bugs } = (await import(`./durable-${name}.bug.ts`)) as { bugs: Bug[] };

  it.each(bugs)('finds $id: $what', async ({ id, inject }) => {
    const broken = async (run: typeof simulation, seed: number) =>
      (await coreRunnable(run).run(new RandomChooser(seed))).violation?.property;
    let seed = 0;
    while ((await broken(inject(simulation), seed)) !== BROKEN[id]) expect(++seed).toBeLessThan(100);
    expect(await broken(simulation, seed)).toBeUndefined();
  });
});
