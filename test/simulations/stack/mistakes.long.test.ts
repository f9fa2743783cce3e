/** The checks of an operator's mistakes hold for the shipped code, and fail without each protection. */
import { RandomChooser, runProcesses } from '@troupe/sim';
import { expect, it } from 'vitest';
import type { ServiceSimulation } from './focus.ts';
import { SURVIVED } from './member-loss.ts';
import { methodBug } from './method.bug.ts';
import type { Run } from './run.ts';
import { stackOf } from './stack.ts';
import { WORKLOADS } from './workloads/index.ts';

const KEEPER = ['service-kit/src/groups/record-keeper.ts', 'RecordKeeper'] as const;
const KNOWLEDGE = ['service-kit/src/groups/group-knowledge.ts', 'GroupKnowledge'] as const;
const REJECTED = 'a member with the wrong disk or machine is rejected';

/** Returns a simulation without random faults, in which b gets the mistake and c is then lost. */
function withMistake(service: string, kind: string): ServiceSimulation {
  const simulation = stackOf(WORKLOADS.filter(({ name }) => name === service));
  const forced: Record<string, unknown> = {
    planned: 0,
    mistake: 4,
    'kind of mistake': kind,
    'mistaken process': 'b',
    'time of the mistake': 0,
    'reaction time': 999,
    'the right disk is lost': 1,
    'reporting process': 'a',
    'lost member': 'c',
  };
  const forcing = (draw: (label: string, range: never) => unknown) => ({
    value: (label: string, range: never) => forced[label] ?? draw(label, range),
  });
  const run: ServiceSimulation['run'] = (world) =>
    simulation.run(Object.create(world, { choose: forcing(world.choose), pick: forcing(world.pick) }));
  return {
    ...simulation,
    faults: false,
    variesThresholds: false,
    safetyTicks: 0,
    observed: () => simulation.observed?.(() => 0) as Run,
    run,
  };
}

/** An injected bug may violate another property first. */
const checkingOnly = (property: string, simulation: ServiceSimulation): ServiceSimulation => ({
  ...simulation,
  always: Object.fromEntries(Object.entries(simulation.always ?? {}).filter(([name]) => name === property)),
});

const run = (simulation: ServiceSimulation) => runProcesses(simulation, new RandomChooser(1));

const withoutIdentity = async (readFile: (...args: unknown[]) => unknown, path: string, range: unknown) =>
  /(origin|group\.json)$/.test(path) ? Uint8Array.of(0) : readFile(path, range);

it.each([
  ['paxos', 'an older copy', [...KNOWLEDGE, 'witnessesAgainst'], () => []],
  ['paxos', 'a wrong volume', ['sim/src/disk/disk-view.ts', 'DiskView', 'readFile'], withoutIdentity],
  ['raft', 'another machine', [...KEEPER, 'mustShareMachine'], () => {}],
] as const)('%s: finds out whether %s is admitted', async (service, kind, method, replacement) => {
  const simulation = withMistake(service, kind);
  expect(await run(simulation)).toMatchObject({
    violation: undefined,
    reached: expect.arrayContaining([`${kind} is rejected`, SURVIVED]),
  });
  const bug = methodBug({ id: kind, what: 'the check finds nothing', service, method, replacement });
  const { violation, exits } = await run(bug.inject({ ...checkingOnly(REJECTED, simulation), livenessTicks: 30_000 }));
  expect(exits.find(({ reason }) => reason === 'failed')?.error).toBeUndefined();
  expect(violation?.property).toBe(REJECTED);
});

it('pbft: repairs an older copy, and then survives the loss of another replica', async () => {
  const { violation, reached, logs } = await run(withMistake('pbft', 'an older copy'));
  expect(violation).toBeUndefined();
  expect(reached).toContain(SURVIVED);
  expect(JSON.stringify(logs)).toContain('catches up from an older copy');
});

it('finds a health report that overlooks a missing member', async () => {
  const bug = methodBug({
    id: 'health',
    what: 'all members count as available',
    service: 'paxos',
    method: [...KEEPER, 'complete'],
    replacement: async () => ({ isClustered: true, members: ['a', 'b', 'c'].map((id) => ({ id })) }),
  });
  const property = 'a group that is reported as healthy survives the loss of one member';
  const { violation } = await run(bug.inject(checkingOnly(property, withMistake('paxos', 'an older copy'))));
  expect(violation?.property).toBe(property);
});
