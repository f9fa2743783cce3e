import * as commit from 'troupe/commit';
import * as lock from 'troupe/lock';
import * as raft from 'troupe/raft';
import { expect, it } from 'vitest';
import { simulate } from '../dht/fixtures/simulate.ts';
import { all, forEachService, onNodes } from './fixtures/scenarios.ts';
import { NAME, RaftStore, Voter } from './fixtures/subjects.ts';

type Program = Parameters<typeof simulate>[1];

/** Runs the program once the system knows that n1 has crashed, and before n1 is up again. */
const whileRestarting = (program: Program) =>
  simulate(3, async (system, world) => {
    world.crash('n1');
    while (system.nodes.includes('n1')) await world.sleep(1);
    await program(system, world);
  });

forEachService('starts on a node that is restarting', all, (subject) =>
  whileRestarting(async (system) => {
    const handle = await subject.start(system, { name: NAME, storage: 'memory', ...onNodes(subject, ['n1']) });
    expect(await subject.holds(handle, await subject.write(handle, 1, undefined, system), system)).toBe(true);
  }),
);

it('locks keep their default members while a node is restarting', () =>
  whileRestarting(async (system) => {
    expect([...(await (await lock.start(system)).listMembers()).keys()]).toEqual(['n1', 'n2', 'n3']);
  }));

it('a Raft handle that attaches while a member is down reports it as unavailable', () =>
  simulate(3, async (system, world) => {
    await raft.start(system, { machine: RaftStore, nodes: ['n1', 'n2', 'n3'], storage: 'memory' });
    world.crash('n1');
    while (system.nodes.includes('n1')) await world.sleep(1);
    const handle = await raft.attach(system, { machine: RaftStore });
    const error = await handle.takeSnapshot('n1').catch((each) => each);
    expect(error).toMatchObject({ code: 'TROUPE_RAFT_MEMBER_UNKNOWN', kind: 'unavailable' });
  }));

forEachService('a handle that attaches while a node is restarting works afterwards', all, (subject) =>
  simulate(3, async (system, world) => {
    const storage = subject.isInMemoryOnly ? 'memory' : { directory: 'data', create: true };
    await subject.start(system, { name: NAME, storage, ...onNodes(subject, ['n2', 'n1', 'n3']) });
    world.crash('n1');
    while (system.nodes.includes('n1')) await world.sleep(1);
    const handle = await subject.attach(system, { name: NAME });
    await world.sleep(5_000);
    expect(await subject.holds(handle, await subject.write(handle, 1, undefined, system), system)).toBe(true);
  }),
);

it.each([
  ['with', { participants: { voter: Voter } }],
  ['without', {}],
])('a coordinator that attaches %s definitions waits for a restarting participant', (_how, options) =>
  simulate(3, async (system, world) => {
    const participants = { voter: { definition: Voter, node: 'n1' } };
    await commit.start(system, { participants, nodes: ['n2'], storage: { directory: 'data' } });
    world.crash('n1');
    while (system.nodes.includes('n1')) await world.sleep(1);
    const handle = await commit.attach<Record<string, unknown>>(system, options);
    expect(await handle.run({ voter: 1 }, { timeout: 60_000 })).toEqual({ id: 1, pending: [] });
    for (const name of ['other', 'x'.repeat(5_000)]) {
      const error = await handle.run({ [name]: 1 }).catch((each) => each);
      expect(error).toMatchObject({ code: 'TROUPE_COMMIT_PARTICIPANT_UNKNOWN', kind: 'invalid' });
    }
  }),
);
