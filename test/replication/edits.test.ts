/**
 * After a clean stop, an edit affects only later commands, at every member and on every engine. A plain object that passes
 * through `snapshot` and `restore` at each stop gives the expected state. An incomplete snapshot must also lose nothing if
 * the code is unchanged, or if the snapshot is corrected.
 *
 * After a kill, the past is intact or the group stops, and the previous code then restores it.
 */
import { currentDisk } from '@troupe/service-kit';
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { expect, it } from 'vitest';
import { sweep } from '../repetitions.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { EDITS, ENGINES, type Kind, type Ledger, STATES, type Version, versionsOf } from './edits.fixture.ts';

type Engine = keyof typeof ENGINES;

/** One run of the process. It starts the group, adds the amounts, reads, and stops cleanly. */
interface Run {
  readonly version: 'old' | 'edited';
  readonly amounts: readonly number[];
  /** Whether the author of a corrected snapshot passes `replayLog`. */
  readonly asksForLog?: true;
  readonly name?: string;
  readonly members?: string;
  readonly storage?: object;
  /** A member that is down during the run. */
  readonly without?: string;
  readonly backup?: string;
  before?(): Promise<unknown>;
}

const directory = '/data';
const OLD: Run = { version: 'old', amounts: [100, 200] };
const EDITED: Run = { version: 'edited', amounts: [1], asksForLog: true };

const SCENARIOS = {
  restart: () => [OLD, EDITED],
  // The author of a corrected snapshot forgets the option at first.
  'two restarts': () => [OLD, { version: 'edited', amounts: [1] }, { ...EDITED, amounts: [2] }],
  recover() {
    const options = { directory, name: 'Ledger', survivor: 'b', newName: 'Recovered', newDirectory: '/new' };
    const before = () => raft.recover({ ...options, acceptLoss: true });
    return [OLD, { ...EDITED, before, name: 'Recovered', members: 'b', storage: { directory: '/new', create: false } }];
  },
  'replaced member'(engine) {
    const before = async () => {
      await currentDisk().remove(`${directory}/c`);
      if (engine === 'pbft') await pbft.bootstrap({ directory, name: 'Ledger', nodes: ['c'] });
    };
    return [OLD, { ...EDITED, before, storage: engine === 'pbft' ? {} : { join: true } }];
  },
  'lagging member': () => [{ ...OLD, amounts: [50] }, { ...OLD, without: 'c' }, EDITED],
  backup: () => [
    OLD,
    { ...EDITED, backup: '/backup' },
    { ...EDITED, amounts: [2], storage: { directory: '/restored', create: false, restore: '/backup' } },
  ],
} satisfies Record<string, (engine: Engine) => Run[]>;

const ALL = Object.keys(EDITS);
const ALL_BUT_RESTORE = ALL.filter((edit) => edit !== 'migrating restore');
const BASIC = ['none', 'changed apply'];
const ROWS: [scenario: keyof typeof SCENARIOS, engines: Engine[], edits: string[]][] = [
  ['restart', ['raft', 'paxos', 'pbft', 'total order', 'causal'], ALL],
  ['two restarts', ['raft'], ALL_BUT_RESTORE],
  ['two restarts', ['paxos', 'pbft', 'total order', 'causal'], ['changed apply', 'corrected snapshot']],
  ['recover', ['raft'], ALL_BUT_RESTORE],
  ['replaced member', ['raft'], ALL_BUT_RESTORE],
  ['replaced member', ['pbft'], BASIC],
  ['replaced member', ['total order', 'causal'], [...BASIC, 'renamed handler']],
  ['lagging member', ['raft', 'paxos', 'pbft', 'total order', 'causal'], BASIC],
  ['backup', ['raft', 'total order', 'causal'], ['changed apply']],
];

const CELLS = ROWS.flatMap(
  ([scenario, engines, edits]) =>
    engines.flatMap((engine) =>
      Object.keys(STATES).flatMap((state) => edits.map((edit) => ({ scenario, engine, state, edit }))),
    ),
  // A table stores what the `encode` of a registered class returns, and cannot see whether that omits hidden data.
)
  .filter(({ engine, state }) => !ENGINES[engine].isTable || state !== 'incomplete WeakMap')
  // Such a replica needs a checkpoint. The group takes none, because commands change a field that it would lose.
  .filter(
    ({ scenario, engine, state, edit }) =>
      `${scenario}, ${engine}, ${state}, ${edit}` !== 'lagging member, pbft, private fields and a cache, changed apply',
  );

/** Orders the cells by a hash of their names, so that a sweep does not always skip the same edit or state. */
const rank = (cell: object) =>
  [...JSON.stringify(cell)].reduce((hash, char) => (31 * hash + char.charCodeAt(0)) % 9_973, 0);

it.each(sweep(CELLS.toSorted((a, b) => rank(a) - rank(b))))(
  'equals a plain object: $engine, $scenario, $state, $edit',
  async ({ scenario, engine, state, edit }) => {
    const kind = STATES[state] as Kind;
    const { members, isTable, start } = ENGINES[engine];
    const isCorrected = kind.isIncomplete && edit === 'corrected snapshot';
    const losesNothing = isCorrected || (kind.isIncomplete && edit === 'none');
    const views: string[] = [];
    const versions = versionsOf(kind, edit, isTable, (view) => views.push(view));
    const runs: Run[] = SCENARIOS[scenario](engine);
    let version: Version = versions.old();
    let plain = version.machine.create();

    const mainOf = (run: Run) => async (): Promise<Ledger> => {
      await run.before?.();
      const previous = version;
      version = versions[run.version]();
      const isKept = losesNothing || run === runs[0] || (isTable && kind.isPlain);
      if (!isKept) plain = version.machine.restore(previous.machine.snapshot(plain));
      const system = await createSystem();
      const ledger = await start(system, version, {
        ...(run.name && { name: run.name }),
        nodes: replicas([...(run.members ?? members)], 'main'),
        storage: { directory, create: true, ...run.storage, ...(run.asksForLog && isCorrected && { replayLog: true }) },
      });
      if (run.without) await system.stop((await system.whereis(`Ledger/${run.without}`)) as never);
      return ledger;
    };

    const { logs } = await simulateProcesses({ processes: { a: mainOf(runs[0] as Run) } }, async (world) => {
      await allUp(world);
      for (const run of runs) {
        if (run !== runs[0]) await world.upgrade('a', mainOf(run));
        // Without a total order, a member that has lagged gets the snapshot after a comparison.
        if (engine === 'causal' && runs.at(-2)?.without && run === runs.at(-1)) await world.sleep(5_000);
        for (const cents of run.amounts) {
          version.code.add(plain, cents);
          await world.call('a', (ledger) => ledger.write(version.code.handler, cents));
        }
        await world.call('a', (ledger) => ledger.read());
        if (run.backup) await world.call('a', (ledger) => ledger.backup(run.backup as string));
      }
      // A PBFT replica that lacks the snapshot gets its state from the next checkpoint.
      await world.sleep(1_000);
      await world.call('a', (ledger) => ledger.write('probe', 0));
      await world.sleep(500);
    });

    expect(views).toEqual([...(runs.at(-1)?.members ?? members)].map(() => views[0]));
    // After any other edit, the members may lack what the snapshot omits.
    const compared = (view = '') => (losesNothing ? view : view.replace(/, notes.*/, ''));
    expect(compared(views[0])).toBe(compared(version.view(plain)));
    if (!kind.isIncomplete) expect(JSON.stringify(logs)).not.toMatch(/other results/);
  },
);

const KILLED = CELLS.filter(({ scenario }) => scenario === 'restart');

it.each(sweep(sweep(KILLED.toSorted((a, b) => rank(a) - rank(b)))))(
  'keeps the past of a plain object after a kill, or stops: $engine, $state, $edit',
  async ({ engine, state, edit }) => {
    const { members, isTable, start } = ENGINES[engine];
    const views: string[] = [];
    const versions = versionsOf(STATES[state] as Kind, edit, isTable, (view) => views.push(view));
    const old = versions.old();
    const plain = old.machine.create();
    const options = { nodes: replicas([...members], 'main'), storage: { directory, create: true } };
    const mainOf = (deploy: () => Version) => async () => {
      const system = await createSystem();
      return { system, ledger: await start(system, deploy(), options).catch(() => undefined) };
    };

    await simulateProcesses({ processes: { a: mainOf(versions.old) } }, async (world) => {
      /** Reads, and returns whether every member runs. */
      const isServing = async (): Promise<boolean> => {
        if ((await world.call('a', ({ ledger }) => ledger?.read().catch(() => {}))) === undefined) return false;
        await world.sleep(500);
        const { parts } = await world.call('a', ({ system }) => system.health());
        return parts.some(({ group }) => group?.available.length === members.length);
      };
      const killAndStart = async (deploy: () => Version) => {
        await world.sleep(500);
        world.kill('a');
        await world.upgrade('a', mainOf(deploy));
      };
      await allUp(world);
      for (const cents of OLD.amounts) {
        old.code.add(plain, cents);
        await world.call('a', ({ ledger }) => ledger?.write('add', cents));
        await isServing();
      }
      await killAndStart(versions.edited);
      if (!(await isServing())) {
        expect(edit, 'the edit that stops the group').not.toBe('none');
        await killAndStart(versions.old);
      }
      await world.call('a', ({ ledger }) => ledger?.write('probe', 0));
      await world.sleep(500);
    });

    expect([...new Set(views)]).toEqual([old.view(plain)]);
    // A member whose reads have filled a cache cannot tell another snapshot format from another state. The others accept
    // the edit, so the member that then answers the reads records the new format.
    const mayLoseOne = state === 'cache filled by a read' && ['changed format', 'corrected snapshot'].includes(edit);
    expect(views.length).toBeGreaterThanOrEqual(members.length - Number(mayLoseOne));
  },
);
