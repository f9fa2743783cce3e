import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { expect, it } from 'vitest';
import { Bracha } from './bracha.ts';
import { PrimaryBackup } from './primary-backup.ts';
import { Numbers } from './ricart-agrawala.ts';
import { Sessions } from './sessions.ts';

it('the protocols that wait continue after a restart on threads', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'troupe-protocols-'));
  const nodes = ['n1', 'n2', 'n3'];
  const options = (name: string) => ({ nodes, storage: { directory: join(folder.path, name) } });
  for (const run of [1, 2]) {
    await using system = await createSystem({ defaults: '0.4', nodes: 3 });
    await using broadcast = await Bracha.start(system, options('bracha'));
    await broadcast.ask.add(run, { member: 'n2' });
    expect(await broadcast.ask.read(undefined, { member: 'n2' })).toEqual([1, 2].slice(0, run));

    await using numbers = await Numbers.start(system, options('numbers'));
    const issued = await Promise.all(nodes.map((member) => numbers.ask.generate(undefined, { member })));
    expect(issued.toSorted()).toEqual(run === 1 ? [1, 2, 3] : [4, 5, 6]);

    await using register = await PrimaryBackup.start(system, options('register'));
    await using sessions = await Sessions.start(system, options('sessions'));
    if (run === 1) await Promise.all([register.ask.write('blue'), sessions.ask.put({ key: 'ada', value: 'in' })]);
    expect([await register.ask.read(), await sessions.ask.get('ada')]).toEqual(['blue', 'in']);
    expect(nodes).toContain(await sessions.ask.leader());
  }
}, 120_000);
