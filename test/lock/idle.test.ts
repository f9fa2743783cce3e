import * as lock from 'troupe/lock';
import { expect, it } from 'vitest';
import { simulate } from '../dht/fixtures/simulate.ts';

it.each(['crashes', 'hangs'])('stop their heartbeats while idle, and keep a lock when the leader then %s', (fault) =>
  simulate(3, async (system, world) => {
    const locks = await lock.start(system);
    const held = await locks.lock('held');
    await world.sleep(2_000);
    const statuses = [...(await locks.status())];
    for (const [, status] of statuses) expect(status).toMatchObject({ isQuiescent: true });
    const [leader = ''] = statuses.find(([, status]) => 'role' in status && status.role === 'leader') ?? [];
    if (fault === 'crashes') world.crash(leader);
    else world.pause(leader, 60_000);
    await world.sleep(20_000);
    expect(held.signal.aborted).toBe(false);
    expect(await locks.tryLock('held')).toBeNull();
    await held.unlock();
  }),
);
