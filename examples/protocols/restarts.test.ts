import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { expect, it } from 'vitest';
import { Bracha } from './bracha.ts';
import { Fifo } from './broadcasts.ts';
import { Paxos } from './paxos.ts';
import { PrimaryBackup } from './primary-backup.ts';
import { Numbers } from './ricart-agrawala.ts';
import { Sessions } from './sessions.ts';

it('the protocols that wait continue after a restart on threads', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'troupe-protocols-'));
  const nodes = ['n1', 'n2', 'n3'];
  const options = (name: string) => ({ nodes, storage: { directory: join(folder.path, name) } });
  for (const run of [1, 2]) {
    await using system = await createSystem({ nodes: 3 });
    await using broadcast = await Bracha.start(system, options('bracha'));
    await broadcast.ask.add(run, { member: 'n2' });
    expect(await broadcast.ask.read(undefined, { member: 'n2' })).toEqual([1, 2].slice(0, run));

    await using numbers = await Numbers.start(system, options('numbers'));
    const issued = await Promise.all(nodes.map((member) => numbers.ask.generate(undefined, { member })));
    expect(issued.toSorted()).toEqual(run === 1 ? [1, 2, 3] : [4, 5, 6]);

    // The clients give up while they hold the lock or wait for it.
    await using impatient = await Numbers.start(system, { ...options('impatient'), name: 'impatient' });
    const limits = [{ timeout: 1 }, { timeout: 30 }, { signal: AbortSignal.timeout(5) }];
    await Promise.allSettled(
      nodes.flatMap((member) =>
        [...limits, ...limits].map((limit) => impatient.ask.generate(undefined, { member, ...limit })),
      ),
    );
    const later = nodes.map((member) => impatient.ask.generate(undefined, { member, timeout: 60_000 }));
    expect(new Set(await Promise.all(later)).size).toBe(3);

    await using paxos = await Paxos.start(system, options('paxos'));
    expect(await paxos.ask.propose(run, { member: `n${run}` })).toBe(1);

    // The first run stops while its last messages are in flight.
    await using fifo = await Fifo.start(system, options('fifo'));
    await Promise.all([1, 2, 3].map((count) => fifo.ask.add(10 * run + count, { member: 'n1' })));
    if (run === 2)
      for (const member of nodes)
        await expect
          .poll(() => fifo.ask.read(undefined, { member }), { timeout: 60_000 })
          .toEqual([11, 12, 13, 21, 22, 23]);

    await using register = await PrimaryBackup.start(system, options('register'));
    await using sessions = await Sessions.start(system, options('sessions'));
    if (run === 1) await Promise.all([register.ask.write('blue'), sessions.ask.put({ key: 'ada', value: 'in' })]);
    expect([await register.ask.read(), await sessions.ask.get('ada')]).toEqual(['blue', 'in']);
    expect(nodes).toContain(await sessions.ask.leader());
  }
}, 120_000);
