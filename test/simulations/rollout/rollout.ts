/**
 * An operator deploys new versions of a replicated machine or table while clients call it, with rollbacks, switches,
 * member changes and the usual faults. Every command that a member runs, every result and every read is compared with a plain object.
 */
import type { Replication } from '@troupe/compose/service';
import type { ProcessSimulation } from '@troupe/sim';
import { withLogCheck } from '../log-watch.ts';
import { type Application, main, OLD_CLIENT, REPLICAS, Run, type World } from './application.ts';
import { commandsOf, LATEST, readsOf } from './bank.ts';
import { Clients } from './clients.ts';
import { Operator } from './operator.ts';
import { ALL_ENGINES, FATAL_MIGRATE } from './programs.ts';

export type RolloutSimulation = ProcessSimulation<Record<string, Application>, Run>;

const CONDITIONS = [
  'a member is rolled back before the switch',
  'a new handler is rejected before the switch',
  'a removed handler rejects a call',
  'the outcome of an upgrade is unknown',
  'the group switches without a member',
  'the group reaches its third version',
  'a start with too old a program is rejected',
  'a start without a needed previous is rejected',
  'a moved handler answers',
  'a dry run passes',
  'upgrade reports that migrate has ended a thread',
  'previous is deleted as soon as oldestNeeded allows',
];

const REMOVED = 'a member is removed during an upgrade';
const REPLACED = 'a member is replaced during an upgrade';
const ENGINE_CONDITIONS: Readonly<Record<Replication, readonly string[]>> = {
  raft: [REMOVED, REPLACED],
  paxos: [REMOVED, REPLACED],
  pbft: [REPLACED, 'a forged switch is ordered'],
  broadcast: [],
};

async function rollOut(world: World): Promise<void> {
  const run = world.observed;
  const [clients, operator] = [new Clients(world), new Operator(world)];
  // The first program must create the group, because a new group starts at its latest version.
  await clients.untilSuccess(world.pick('first caller', run.members), 'deposit');
  let isDeploying = true;
  const load = Promise.all(run.processes.map((process) => clients.callWhile(process, () => isDeploying)));

  const next = run.first.latest + 1;
  const releases = next === LATEST ? [next] : world.pick('releases', [[next], [next], [LATEST], [next, LATEST]]);
  const latest = releases.at(-1) as number;
  for (const release of releases) await operator.rollOut(release);
  world.heal();
  await operator.complete(latest);
  isDeploying = false;
  await load;

  if (world.choose('delete previous', 2) === 1) await operator.deletePrevious(latest);
  await compareFinalStates(world, clients, latest);
  run.isComplete = true;
}

/** A command returns the whole state, so a member that runs the last command shows its final state. */
async function compareFinalStates(world: World, clients: Clients, latest: number): Promise<void> {
  const { members, reference } = world.observed;
  const [command, read] = [commandsOf(latest).at(-1) as string, readsOf(latest).at(-1) as string];
  await Promise.all(members.map((member) => clients.untilSuccess(member, read)));
  do {
    await clients.untilSuccess(world.pick('last caller', members), command);
    await world.sleep(200);
  } while (members.some((member) => reference.positions.get(member) !== reference.position));
}

function rolloutOn(name: string, engines: readonly Replication[]): RolloutSimulation {
  const conditions = new Set([...CONDITIONS, ...engines.flatMap((engine) => ENGINE_CONDITIONS[engine])]);
  return withLogCheck<Record<string, Application>, Run>({
    name,
    nodeApis: 'simulate',
    observed: (choose) => new Run(engines[choose('engine', engines.length)] as Replication, choose),
    variesThresholds: true,
    processes: Object.fromEntries([...REPLICAS, OLD_CLIENT].map((process) => [process, main])),
    shape: ({ processes }) => processes,
    // A deployment takes seconds, so the faults are more frequent and shorter than by default.
    faults: { processes: { gapMax: 1_500, lengthMax: 2_000 } },
    safetyTicks: 10_000,
    livenessTicks: 120_000,
    run: rollOut,
    always: {
      'the group behaves like a plain object that switches at the same position': ({ observed }) =>
        observed.reference.violation ?? true,
      'no process fails': ({ exits }) => {
        const failed = exits.find(
          ({ reason, error }) => reason === 'failed' && !`${error}`.includes(`exit(${FATAL_MIGRATE})`),
        );
        return failed === undefined || `${failed.process}: ${failed.error}`;
      },
    },
    eventually: { 'every member runs the last version, with the final state': ({ observed }) => observed.isComplete },
    sometimes: Object.fromEntries([...conditions].map((each) => [each, ({ observed }) => observed.reached.has(each)])),
  });
}

const simulation: RolloutSimulation = rolloutOn('rollout', ALL_ENGINES);

export default simulation;

/** The simulations of one engine each. */
export const focused: readonly RolloutSimulation[] = ALL_ENGINES.map((each) => rolloutOn(`rollout:${each}`, [each]));
