/**
 * An operator's mistakes: one process starts with an older copy of its disk, with the disk of another deployment, or
 * with another state machine. The service must repair or reject it. The operator follows the advice in the error.
 */
import type { DiskCopy } from '@troupe/sim';
import { healthOf, whenHealthy } from '../health-reports.ts';
import type { World } from './clients.ts';
import { olderCopy } from './older-copy.ts';
import type { Mistake } from './run.ts';
import type { Workload } from './workload.ts';

const KINDS: readonly Mistake['kind'][] = ['an older copy', 'a wrong volume', 'another machine'];
const REFILLED = 'a rejected member is refilled';
export const MISTAKE_CONDITIONS: readonly string[] = [...KINDS.map((kind) => `${kind} is rejected`), REFILLED];

/** A mistake shortly before the end of the faults is still being repaired when the health report is read. */
const LATEST = 6_000;
const REACTION_MAX = 1_000;
const POLL_TICKS = 300;
/** The time without faults in which a mistake must be reported. */
const REPORT_TICKS = 20_000;
/** A member that was cut off at its start is stopped later, and its health report then has the error. */
const REPORTED = /older copy|created separately/;

export class MistakenOperator {
  readonly #world: World;
  readonly #workload: Workload;
  readonly #mistake: Mistake;
  #wrongDisk: DiskCopy | undefined;
  #ownDisk: DiskCopy | undefined;

  /** Returns undefined for a run without a mistake. */
  static choose(world: World): MistakenOperator | undefined {
    const [workload, second] = world.observed.workloads as [Workload, Workload?];
    if (second !== undefined || !('backup' in workload.operations) || world.choose('mistake', 5) < 3) return undefined;
    const kind = world.pick('kind of mistake', workload.startOtherMachine === undefined ? KINDS.slice(0, 2) : KINDS);
    return new MistakenOperator(world, workload, { kind, process: world.pick('mistaken process', workload.processes) });
  }

  private constructor(world: World, workload: Workload, mistake: Mistake) {
    this.#world = world;
    this.#workload = workload;
    this.#mistake = mistake;
  }

  /** For a wrong volume, runs the deployment that it comes from. Clients must wait for this. */
  async prepare(): Promise<void> {
    if (this.#mistake.kind !== 'a wrong volume') return;
    const world = this.#world;
    const { processes } = this.#workload;
    await Promise.all(processes.map(world.whenUp));
    this.#wrongDisk = world.disk(this.#mistake.process).copy();
    for (const process of processes) {
      world.kill(process);
      world.disk(process).wipe();
    }
    for (const process of processes) void world.start(process);
  }

  async makeMistake(): Promise<void> {
    const [world, workload, run] = [this.#world, this.#workload, this.#world.observed];
    const { kind, process } = this.#mistake;
    await Promise.all(workload.processes.map(world.whenUp));
    if (kind === 'an older copy') this.#wrongDisk = await olderCopy(world, workload.processes, process);
    await world.sleep(Math.max(POLL_TICKS, world.choose('time of the mistake', LATEST) - world.now));
    // Data that only this process has is served without a quorum, so it is protected only while a peer is reachable.
    if (workload.probe === undefined) await whenHealthy(world, workload.processes);
    world.kill(process);
    this.#ownDisk = world.disk(process).copy();
    if (this.#wrongDisk !== undefined) world.disk(process).replace(this.#wrongDisk);
    else if (workload.canJoin === true) {
      // Without a store, only the group knows the right machine.
      world.disk(process).wipe();
      this.#ownDisk = undefined;
      run.replaced = process;
    }
    if (kind === 'a wrong volume') run.foreignProcess = process;
    if (!this.#isRepaired) run.mistake = this.#mistake;
    void world.start(process);
  }

  async correctMistake(): Promise<void> {
    if (this.#isRepaired) return;
    const [world, run] = [this.#world, this.#world.observed];
    const { kind, process } = this.#mistake;
    const advice = await this.#whenRejected();
    run.reached.add(`${kind} is rejected`);
    await world.sleep(world.choose('reaction time', REACTION_MAX));
    // A repair would hide that the group did not survive.
    await run.memberLoss?.ended;
    world.kill(process);
    run.mistake = undefined;
    const isRefilled = world.choose('the right disk is lost', 3) > 0 && this.#refill(advice);
    if (!isRefilled && this.#ownDisk !== undefined) world.disk(process).replace(this.#ownDisk);
    await world.start(process);
    if (isRefilled) run.reached.add(REFILLED);
    // Two members that have each started alone cannot tell which has the wrong volume, so both can stop and report it.
    for (const other of kind === 'a wrong volume' ? this.#workload.processes : [])
      if ((await healthOf(world, other)).reasons.includes(`separately from the stores of ${process}, which`))
        await world.restart(other);
  }

  /** Whether the service must become healthy, and keep its promises, without the operator. */
  get #isRepaired(): boolean {
    return this.#mistake.kind === 'an older copy' && this.#workload.repairsOlderCopy === true;
  }

  /** Returns false if the advice needs the right disk. */
  #refill(advice: string): boolean {
    const { process } = this.#mistake;
    if (this.#workload.canJoin === true && advice.includes('join: true')) this.#world.observed.replaced = process;
    else if (this.#workload.refills === true && advice.includes('empty directory')) this.#world.disk(process).wipe();
    else return false;
    return true;
  }

  async #whenRejected(): Promise<string> {
    const [world, mistake] = [this.#world, this.#mistake];
    for (let since = world.now; mistake.advice === undefined;) {
      await world.sleep(POLL_TICKS);
      const { isHealthy, reasons } = await healthOf(world, mistake.process);
      if (REPORTED.test(reasons)) return reasons;
      if (!world.isHealed) since = world.now;
      if (isHealthy || world.now - since > REPORT_TICKS)
        world.observed.admitted ??= `'${mistake.process}' has ${mistake.kind}, and reports: ${reasons || 'healthy'}`;
    }
    return mistake.advice;
  }
}
