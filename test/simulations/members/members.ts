/**
 * Two operators replace every member of a group on Raft, Paxos or PBFT through the public calls, while clients use it. A
 * third deploys and switches to a new version, takes backups and crashes every process. One PBFT replica may be Byzantine.
 * Every result is compared with a plain list.
 */
import { isTroupeError } from '@troupe/protocol';
import type { ProcessSimulation } from '@troupe/sim';
import {
  type Application,
  ENGINES,
  type Engine,
  FOUNDERS,
  HOST,
  isFault,
  MIGRATED,
  main,
  NEWCOMERS,
  onMainThread,
  Run,
  type World,
} from './application.ts';

export type MembersSimulation = ProcessSimulation<Record<string, Application>, Run>;
type Method = 'addMember' | 'removeMember' | 'replaceMember';

const CALL = { timeout: 2_000 } as const;
const CHANGE = { timeout: 6_000 } as const;
const CONDITIONS = ['a change is interrupted', 'a lost disk is replaced', 'a backup is taken during the changes'];

/** `upgrade` cannot tell a crash or a replacement during a rehearsal from one that `migrate` has caused. */
const isInterruptedRehearsal = (error: unknown): boolean =>
  isTroupeError(error, 'TROUPE_MIGRATE_FAILED') && error.data['hasRestarted'] === true;

/** Repeats a step while faults make it fail. */
async function untilSuccess<T>(world: World, step: () => Promise<T>): Promise<T> {
  for (; ; await world.sleep(100 + world.choose('pause', 200))) {
    try {
      return await step();
    } catch (error) {
      if (!isFault(error) && !isInterruptedRehearsal(error)) throw error;
      world.observed.waitsFor = (error as Error).message;
    }
  }
}

const anywhere = <T>(world: World, call: (application: Application) => Promise<T>): Promise<T> =>
  world.call(world.pick('caller', world.observed.processes), call);

async function read(world: World): Promise<number[]> {
  const { reference } = world.observed;
  const { length } = reference;
  const ids = await anywhere(world, ({ handle }) => handle.read(null, CALL));
  reference.onRead(ids, length);
  return ids;
}

async function append(world: World, id: number): Promise<void> {
  const { reference } = world.observed;
  const { length } = reference;
  reference.onAppended(id, await anywhere(world, ({ handle }) => handle.propose(id, CALL)), length);
  world.completed();
}

/** For PBFT in a cluster, every process makes the call. */
async function change(world: World, method: Method, member: string): Promise<void> {
  const run = world.observed;
  const options = { ...CHANGE, ...(!run.isClustered && method !== 'removeMember' && { node: 'main' }) };
  const call = ({ handle }: Application): Promise<void> =>
    handle[method](member, options).catch((error: unknown) => {
      // An earlier attempt has removed it.
      if (method !== 'removeMember' || !isTroupeError(error, 'TROUPE_OPTION_INVALID')) throw error;
    });
  await untilSuccess(world, async () => {
    const callers = run.engine === 'pbft' ? run.processes : [world.pick('operator', run.processes)];
    const outcomes = await Promise.allSettled(callers.map((process) => world.call(process, call)));
    const errors = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason] : []));
    if (errors.some((error) => isTroupeError(error, 'TROUPE_SIM_OUTCOME_UNKNOWN')))
      run.reached.add('a change is interrupted');
    if (errors.length === callers.length || !errors.every(isFault))
      throw errors.find((error) => !isFault(error)) ?? errors[0];
  });
  if (method === 'removeMember') run.listed.delete(member);
  else run.listed.add(member);
}

async function crashEverything(world: World): Promise<void> {
  const { processes } = world.observed;
  const powerLoss = world.choose('power loss', 2) === 1;
  for (const process of processes) world.kill(process, { powerLoss });
  for (const process of processes) world.start(process).catch(() => {});
}

/** A backup is a read, whose answer is the state of a group that is restored from it. */
async function backUp(world: World, serial: () => number): Promise<void> {
  const run = world.observed;
  const { length } = run.reference;
  const ids = await anywhere(world, async ({ system, handle }) => {
    const name = `restored-${serial()}`;
    const file = `/${name}.backup`;
    await handle.backup(file, CHANGE);
    const storage = { directory: `/${name}`, restore: { file, from: run.group } };
    const restored = await run.start(system, { name, nodes: onMainThread(run.founders), storage });
    return await restored.read(null, CHANGE).finally(() => restored.close());
  });
  run.reference.onRead(ids, length);
}

async function replaceAll(world: World): Promise<void> {
  const run = world.observed;
  let last = 0;
  const serial = (): number => ++last;
  // The first program must create the group, because a new group starts at its latest version.
  await untilSuccess(world, () => append(world, serial()));
  let isChanging = true;
  const client = async (): Promise<void> => {
    for (; isChanging; await world.sleep(20 + world.choose('pause of a client', 300)))
      await untilSuccess<unknown>(world, () => (world.choose('read', 3) === 1 ? read(world) : append(world, serial())));
  };
  const staying = run.founders.slice(NEWCOMERS.length);
  const operator = async (newcomer: string, at: number): Promise<void> => {
    await change(world, 'addMember', newcomer);
    await change(world, 'removeMember', run.founders[at] as string);
    await change(world, 'replaceMember', staying[at] ?? (NEWCOMERS[at] as string));
  };
  const deployer = async (): Promise<void> => {
    await world.sleep(world.choose('time of the deployment', 1_500));
    run.version = 2;
    await crashEverything(world);
    await untilSuccess(world, () => backUp(world, serial));
    if (isChanging) run.reached.add('a backup is taken during the changes');
    await untilSuccess(world, () => anywhere(world, ({ handle }) => handle.upgrade(CHANGE)));
  };
  const operators = Promise.all(NEWCOMERS.map(operator)).finally(() => (isChanging = false));
  await Promise.all([client(), client(), operators, deployer()]);
  world.heal();
  const members = [...staying, ...NEWCOMERS];
  if (run.isClustered) {
    const lost = world.pick('lost disk', members);
    await untilSuccess(world, () => append(world, serial()));
    world.kill(lost);
    world.disk(lost).wipe();
    world.start(lost).catch(() => {});
    await change(world, 'replaceMember', lost);
    run.reached.add('a lost disk is replaced');
  }
  await crashEverything(world);
  await untilSuccess(world, () => append(world, serial()));
  const ids = await untilSuccess(world, () => read(world));
  if (!ids.includes(MIGRATED)) run.reference.fail('the switch of versions is lost');
  const listed = await untilSuccess(world, () => anywhere(world, ({ handle }) => handle.listMembers(CALL)));
  const expected = members.map((member) => [member, 'voter']);
  if (`${[...listed]}` !== `${expected}`) run.reference.fail(`the members are ${[...listed].join('; ')}`);
  run.isComplete = true;
}

function membersOn(name: string, engines: readonly Engine[]): MembersSimulation {
  const conditions = engines.includes('pbft') ? [...CONDITIONS, 'a replica is Byzantine'] : CONDITIONS;
  return {
    name,
    variesThresholds: true,
    observed: (choose) => new Run(engines[choose('engine', engines.length)] as Engine, choose),
    processes: Object.fromEntries([...FOUNDERS, ...NEWCOMERS, HOST].map((process) => [process, main])),
    shape: ({ processes }) => processes,
    // A change takes less than a second, so the faults are more frequent and shorter than by default.
    faults: { processes: { gapMax: 1_000, lengthMax: 1_000 } },
    safetyTicks: 6_000,
    livenessTicks: 120_000,
    run: replaceAll,
    always: {
      'the group behaves like a plain list': ({ observed }) => observed.reference.violation ?? true,
      'no process fails': ({ exits }) => {
        const failed = exits.find(({ reason }) => reason === 'failed');
        return failed === undefined || `${failed.process}: ${failed.error}`;
      },
    },
    eventually: { 'every member is replaced': ({ observed }) => observed.isComplete || observed.waitsFor },
    sometimes: Object.fromEntries(conditions.map((each) => [each, ({ observed }) => observed.reached.has(each)])),
  };
}

const simulation: MembersSimulation = membersOn('members', ENGINES);

export default simulation;

/** The simulations of one protocol each. */
export const focused: readonly MembersSimulation[] = ENGINES.map((each) => membersOn(`members:${each}`, [each]));
