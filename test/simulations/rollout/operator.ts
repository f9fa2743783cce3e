/** Deploys programs, rolls them back and calls `upgrade`, also in orders that the manual advises against. */
import type { Upgradable } from '@troupe/compose/service';
import { isTroupeError, type TroupeError } from '@troupe/protocol';
import { type Run, unlessFault, type World } from './application.ts';
import { LATEST } from './bank.ts';
import { forgeSwitch } from './forged-switch.ts';
import { beginChange, bringBack, finishChange, mayChangeMember } from './member-change.ts';
import type { Program } from './programs.ts';

type Versions = Pick<Program, 'oldest' | 'latest'>;
type Options = NonNullable<Parameters<Upgradable['upgrade']>[0]>;

const PAUSES = [1, 50, 300];
/** With the shorter timeouts, `upgrade` gives up in the middle of its steps. */
const UPGRADE_TIMEOUTS = [600, 600, 60, 10];
/** The operator does not wait longer for a process to start. */
const START_TICKS = 2_000;
/** Lets a process end and start again several times. */
const FATAL_TIMEOUT = 3_000;
/** A slow disk lengthens the time between a switch and its snapshot. */
const DISK_TICKS = [10, 40];
/** A call of `upgrade` may give up before the switch that it has proposed. */
const WATCH_TICKS = 600;

export class Operator {
  readonly #world: World;
  readonly #run: Run;

  constructor(world: World) {
    this.#world = world;
    this.#run = world.observed;
  }

  /** Rolls out a version with random detours. The group may or may not run it afterwards. */
  async rollOut(latest: number): Promise<void> {
    const world = this.#world;
    const { members, engine, hasRoster } = this.#run;
    const skipped = world.choose('skip a member', 3) === 2 ? [world.pick('skipped member', members)] : [];
    for (let left = members.filter((name) => !skipped.includes(name)); left.length > 0;) {
      const member = world.pick('deployed member', left);
      left = left.filter((other) => other !== member);
      await this.#deploy(member, { oldest: this.#run.oldestNeededBy(member), latest });
      if (world.choose('detour', 3) === 2) await this.#detour(latest);
    }
    if (engine === 'pbft' && !hasRoster && world.choose('forgery', 4) > 0) await this.#forge(latest);
    if (world.choose('fatal migrate', 4) === 3) await this.#upgradeFatally(latest, skipped);
    const upgrading = this.#upgradeAtSome(latest, skipped);
    const event = world.pick('event during the upgrade', ['none', 'detour', 'member change', 'deletion']);
    if (event === 'deletion') await this.#deleteAsSoonAsAllowed(latest, upgrading);
    else if (event !== 'none') {
      await world.sleep(1 + world.choose('time of the event', 200));
      if (event === 'member change' && mayChangeMember(this.#run)) await beginChange(world);
      else await this.#detour(latest);
    }
    await upgrading;
    await world.sleep(world.pick('pause of the operator', PAUSES));
    if (world.choose('detour after the upgrade', 2) === 1) await this.#detour(latest);
  }

  /** Gives every member the right program, and switches the group. It needs the faults to end. */
  async complete(latest: number): Promise<void> {
    const run = this.#run;
    const wrong = run.members.filter((member) => {
      const program = run.programs.get(member) as Program;
      return program.latest !== latest || program.oldest > run.oldestNeededBy(member);
    });
    await Promise.all(wrong.map((member) => this.#deploy(member, { oldest: run.oldestNeededBy(member), latest })));
    await finishChange(this.#world);
    const callers = run.hasRoster ? run.members : [this.#world.pick('caller of upgrade', run.members)];
    while (run.oldestNeeded < latest) {
      await Promise.all(callers.map((caller) => this.#upgrade(caller, latest, { timeout: 2_000 })));
      await this.#readVersions(callers[0] as string);
      await this.#world.sleep(100);
    }
    await bringBack(this.#world);
  }

  /** Cuts the power of all members, and starts them without the versions that no store needs. */
  async deletePrevious(latest: number): Promise<void> {
    const { members, programs, first } = this.#run;
    for (const member of members) {
      this.#world.kill(member, { powerLoss: true });
      programs.set(member, { ...first, oldest: this.#run.oldestNeededBy(member), latest });
    }
    await Promise.race([Promise.all(members.map(this.#world.start)), this.#world.sleep(START_TICKS)]);
  }

  /** Watches `oldestNeeded`, and does not wait for `upgrade` to resolve. */
  async #deleteAsSoonAsAllowed(latest: number, upgrading: Promise<void>): Promise<void> {
    const [world, run] = [this.#world, this.#run];
    const disk = world.disk(world.pick('member with a slow disk', run.members));
    const watcher = world.pick('caller of versions', run.members);
    let deadline = Number.POSITIVE_INFINITY;
    const onSettled = (): number => (deadline = world.now + WATCH_TICKS);
    upgrading.then(onSettled, onSettled);
    disk.slow(world.pick('disk delay', DISK_TICKS));
    for (; world.now < deadline && run.oldestNeeded < latest; await world.sleep(20)) await this.#readVersions(watcher);
    disk.slow(0);
    if (run.oldestNeeded < latest) return;
    run.reached.add('previous is deleted as soon as oldestNeeded allows');
    await this.deletePrevious(latest);
  }

  /** Calls `upgrade` while `migrate` ends the thread of another member. */
  async #upgradeFatally(latest: number, without: readonly string[]): Promise<void> {
    const [world, run] = [this.#world, this.#run];
    // A party rehearses only at its own replica, and a stored switch would end the thread at every start.
    if (run.hasRoster || run.change !== undefined || run.reference.possible >= latest) return;
    const able = run.members.filter((member) => !without.includes(member));
    const member = world.pick('member of the fatal migrate', able);
    const others = able.filter((other) => other !== member);
    run.fatal = { member, version: latest, exits: 0 };
    const options = { timeout: FATAL_TIMEOUT, without, dryRun: world.choose('dry run', 2) === 1 };
    await this.#upgrade(world.pick('caller of upgrade', others), latest, options);
    run.fatal = undefined;
  }

  async #detour(latest: number): Promise<void> {
    const world = this.#world;
    const { members, reference, reached } = this.#run;
    const member = world.pick('member of the detour', members);
    const oldest = this.#run.oldestNeededBy(member);
    const detour = world.pick('kind of detour', ['rollback', 'restart', 'upgrade', 'early deletion']);
    if (detour === 'upgrade') return await this.#upgradeAtSome(latest, []);
    if (detour === 'rollback' && oldest < latest) {
      await this.#deploy(member, { oldest, latest: latest - 1 });
      if (reference.possible < latest) reached.add('a member is rolled back before the switch');
    }
    if (detour === 'early deletion') await this.#deploy(member, { oldest: latest, latest });
    await this.#deploy(member, { oldest, latest });
  }

  async #forge(to: number): Promise<void> {
    const { members, reference, reached } = this.#run;
    const process = this.#world.pick('process of the forger', members);
    const isOrdered = await this.#world.call(process, ({ system }) => forgeSwitch(system, to)).catch(unlessFault);
    if (isOrdered && reference.possible < to) reached.add('a forged switch is ordered');
    // The next upgrade would hide a switch that the forgery has caused.
    await this.#readVersions(process);
  }

  async #deploy(member: string, versions: Versions): Promise<void> {
    const world = this.#world;
    const stop = world.pick('stop', ['graceful', 'kill', 'power loss']);
    if (stop === 'graceful') await world.stop(member);
    else world.kill(member, { powerLoss: stop === 'power loss' });
    this.#run.programs.set(member, { ...this.#run.first, ...versions });
    await Promise.race([world.start(member), world.sleep(START_TICKS)]);
    await world.sleep(world.pick('pause of the operator', PAUSES));
  }

  /** Several processes may call `upgrade` concurrently, so that the log can have the switch twice. */
  async #upgradeAtSome(latest: number, without: readonly string[]): Promise<void> {
    const world = this.#world;
    const { members, hasRoster } = this.#run;
    const able = members.filter((member) => !without.includes(member));
    const isAtAll = world.choose('upgrade everywhere', hasRoster ? 4 : 2) > 0;
    const callers = isAtAll ? able : [world.pick('caller of upgrade', able)];
    const timeout = world.pick('timeout of upgrade', UPGRADE_TIMEOUTS);
    const upgrade = (dryRun: boolean): Promise<unknown> =>
      Promise.all(callers.map((caller) => this.#upgrade(caller, latest, { timeout, without, dryRun })));
    if (world.choose('dry run', 4) === 3) {
      await upgrade(true);
      await this.#readVersions(callers[0] as string);
    }
    await upgrade(false);
    await this.#readVersions(callers[0] as string);
  }

  async #upgrade(process: string, to: number, options: Options): Promise<void> {
    const { reference, reached, fatal } = this.#run;
    const { without = [], dryRun } = options;
    const attempt = { process, to };
    try {
      const running = await this.#world.call(
        process,
        ({ bank, program }) => {
          if (bank === undefined || program.latest !== to) return undefined;
          if (!dryRun) reference.onUpgradeBegun(attempt);
          return bank.handle.upgrade(options);
        },
        { label: `${dryRun ? 'dry run of the ' : ''}upgrade to ${to} without [${without}]` },
      );
      if (running === undefined) return;
      if (fatal !== undefined) reference.fail(`upgrade has resolved, although migrate ends ${fatal.member}`);
      if (dryRun) return void reached.add('a dry run passes');
      reference.onUpgraded(attempt, running);
      if (without.length > 0) reached.add('the group switches without a member');
      if (to === LATEST) reached.add('the group reaches its third version');
    } catch (error) {
      const isInterrupted = isTroupeError(error, 'TROUPE_MIGRATE_FAILED') && error.data['hasRestarted'] === true;
      // After a removal, `without` may name too many members.
      const isOutdated = isTroupeError(error, 'TROUPE_OPTION_INVALID') && without.length > 0 && this.#run.change;
      if (!isInterrupted && !isOutdated && !isTroupeError(error, 'TROUPE_VERSION_MISSING')) unlessFault(error);
      if (isInterrupted && fatal?.exits) reached.add('upgrade reports that migrate has ended a thread');
      if ((error as TroupeError).kind === 'outcome-unknown') reached.add('the outcome of an upgrade is unknown');
      else reference.onUpgradeRejected(attempt);
    }
  }

  /** The operator trusts the report, and deletes the earlier versions from later programs. */
  async #readVersions(process: string): Promise<void> {
    const status = await this.#world.call(process, ({ bank }) => bank?.handle.versions()).catch(unlessFault);
    this.#run.reference.onRunning(status?.running ?? 1);
    this.#run.oldestNeeded = Math.max(this.#run.oldestNeeded, status?.oldestNeeded ?? 1);
  }
}
