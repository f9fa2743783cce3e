import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { Causal, CrashStop, Reliable, Total } from './fixtures/boards.ts';

const processes = ['a', 'b', 'c'];

it.each([Reliable, Causal, Total])('$name keeps every accepted note through power losses', async (Board) => {
  const main = async ({ name }: { name: string }) => {
    const system = await createSystem({
      cluster: nats({ servers: 'nats://127.0.0.1', name: 'boards', process: name }),
    });
    return await Board.start(system, { processes, storage: { directory: '/data' }, options: { logEntriesMax: 16 } });
  };
  await simulateProcesses({ processes: replicas(processes, main) }, async (world) => {
    await allUp(world);
    const notes: number[] = [];
    for (const member of processes) {
      for (let count = 0; count < 7; count++) {
        expect(await world.call(member, (board) => board.request(notes.length, { member }))).toBe('accepted');
        notes.push(notes.length);
      }
      for (const name of processes) world.kill(name, { powerLoss: true });
      await Promise.all(processes.map(world.start));
      await world.sleep(2_000);
    }
    for (const member of processes)
      expect(await world.call(member, (board) => board.request('list', { member }))).toEqual(notes);
  });
});

it('a service on a crash-stop stack reports that its restarted members have left', async () => {
  const options = { nodes: { a: 'main', b: 'main' }, storage: { directory: testDirectory() } };
  const patiently = { timeout: 20_000 };
  await using system = await createSystem({ logLevel: 'fatal' });
  {
    await using _first = await CrashStop.start(system, options);
    expect((await system.health(patiently)).parts.find(({ type }) => type === 'group')?.state).toBe('ok');
  }
  await using board = await CrashStop.start(system, options);
  await expect(board.request(1, patiently)).rejects.toMatchObject({ code: 'TROUPE_SERVICE_MEMBER_LEFT' });
  expect(await board.request('list', patiently)).toEqual([]);
  expect((await board.status(patiently)).get('b')).toMatchObject({ hasLeft: true });
  expect((await system.health(patiently)).parts.find(({ type }) => type === 'group')).toMatchObject({
    state: 'not-ready',
    reason: expect.stringContaining('crash-stop'),
  });
});
