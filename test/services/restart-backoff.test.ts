import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { expect, it } from 'vitest';
import { allUp, simulateProcesses } from '../simulate.ts';
import { type Any, NAME, SUBJECTS, type Subject } from './fixtures/subjects.ts';

/** The receptionist key of each service's actors, and a handler that fails on null. */
it.each([
  ['saga', `troupe/saga/cluster/${NAME}`, 'call'],
  ['cache', `troupe/cluster/cache/${NAME}`, 'prepare'],
  ['membership', `troupe/cluster/membership/${NAME}`, 'announce'],
])('%s: an actor that keeps failing restarts with backoff, and does not stop the system', async (id, key, handler) => {
  const subject = SUBJECTS[id] as Subject;
  let restarts = 0;
  const main = async (): Promise<() => void> => {
    const cluster = nats({ servers: '127.0.0.1:4222', name: 'test', process: 'a' });
    const system = await createSystem({ cluster, supervision: { intensity: 1 } });
    const storage = subject.isInMemoryOnly ? 'memory' : { directory: 'data', create: true };
    await subject.start(system, { name: NAME, storage, processes: ['a'] });
    system.onEvent(({ type }) => type === 'restarted' && restarts++);
    const [ref] = await system.find(key);
    return () => (ref as Any).tell[handler](null);
  };
  await simulateProcesses({ processes: { a: main } }, async (world) => {
    await allUp(world);
    for (let sent = 0; sent < 9; sent++) {
      await world.call('a', (fail) => fail());
      await world.sleep(500);
    }
    // The pauses are about 1, 2 and 4 seconds.
    expect(restarts).toBe(2);
  });
});
