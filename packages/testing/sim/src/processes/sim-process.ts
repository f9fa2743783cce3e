/**
 * A named process across its incarnations: its disk, its clock, its current `main`, and the supervisor that restarts
 * it, as systemd or Kubernetes would.
 */
import type { NodeId } from '@troupe/protocol';
import { DELAY } from '../choices/priority-chooser.ts';
import type { SimDisk } from '../disk/sim-disk.ts';
import { countIn, errorText } from '../evidence.ts';
import { InternalAct } from '../world/acts.ts';
import { drawClock, type NodeClock } from '../world/node-clock.ts';
import type { Environment } from './environment.ts';
import { Incarnation } from './incarnation.ts';
import type { ProcessExit, ProcessMain, ProcessStatus } from './process-simulation.ts';

/** `main` is called within this many ticks of a start. */
const START_TICKS_MAX = 50;
/** A process that has failed is started again after this many ticks. */
const RESTART_TICKS = 500;

export class SimProcess {
  readonly name: string;
  readonly disk: SimDisk;
  readonly clock: NodeClock;
  /** How far the wall clock has been set forward or back, in ticks. */
  wallShift = 0;
  /** The start-up code of the next incarnation. */
  main: ProcessMain<unknown, unknown>;
  /** The running incarnation. */
  current: Incarnation | undefined = undefined;
  incarnations = 0;
  lastExit: ProcessExit | undefined = undefined;
  readonly environment: Environment;
  /** The reasons for which the process must stay down. */
  private readonly holds = new Set<'scenario' | 'fault'>();
  private isStartPending = false;
  private upListeners: (() => void)[] = [];

  constructor(environment: Environment, name: string, main: SimProcess['main'], disk: SimDisk) {
    this.environment = environment;
    this.name = name;
    this.main = main;
    this.disk = disk;
    this.clock = drawClock(environment.world, name, environment.timing.clocks);
  }

  get status(): ProcessStatus {
    return this.current?.status ?? 'down';
  }

  /** The name of the main thread in traces. */
  get label(): NodeId {
    return `${this.name}/main` as NodeId;
  }

  /** Whether the process is up, or is meant to be down. */
  get isSettled(): boolean {
    if (this.current !== undefined) return this.status === 'up';
    return this.holds.has('scenario') || this.lastExit?.reason === 'completed';
  }

  /** Keeps the process down after its next exit, until `release`. */
  hold(by: 'scenario' | 'fault'): void {
    this.holds.add(by);
  }

  /** Removes a hold, and starts the process unless it has another. The scenario overrides a random fault. */
  release(by: 'scenario' | 'fault'): void {
    if (by === 'scenario') this.holds.clear();
    else if (!this.holds.delete(by)) return;
    this.start();
  }

  /** Starts the process now, or after its exit if it is stopping. */
  start(): void {
    this.isStartPending = this.status === 'stopping';
    if (this.current !== undefined || this.holds.size > 0) return;
    const { world } = this.environment;
    this.current = new Incarnation(this.environment, this, ++this.incarnations);
    this.current.start(this.main, 1 + world.choose(`${DELAY}start of ${this.name}`, START_TICKS_MAX));
  }

  kill(isPowerLoss: boolean): void {
    this.current?.exit(isPowerLoss ? 'power-loss' : 'killed');
    if (isPowerLoss) this.disk.losePower();
  }

  /** Calls `listener` once, when the process is up. */
  whenUp(listener: () => void): void {
    if (this.status === 'up') listener();
    else this.upListeners.push(listener);
  }

  /** Called when `main` has returned. */
  onUp(): void {
    this.environment.world.tracer?.tell('up');
    for (const listener of this.upListeners.splice(0)) listener();
  }

  /** Called when the threads of the incarnation have ended. */
  onExit(reason: ProcessExit['reason'], error: unknown): void {
    const { world, exits, evidence } = this.environment;
    const exit = { process: this.name, incarnation: this.incarnations, at: world.now, reason, error };
    this.current = undefined;
    this.lastExit = exit;
    exits.push(exit);
    countIn(evidence.exits, `${this.name} ${reason}`);
    world.tracer?.life(world.now, this.label, 'crash');
    world.tracer?.tell(exitText(exit));
    if (reason === 'completed' && !this.isStartPending) return;
    const restart = (): void => {
      if (this.lastExit === exit) this.start();
    };
    world.at(world.now + (this.isStartPending ? 1 : RESTART_TICKS), new InternalAct(this.name, undefined, restart));
  }
}

/** Describes an exit, with its error. */
export function exitText({ reason, error }: ProcessExit): string {
  if (error === undefined) return `exit: ${reason}`;
  return `exit: ${reason} with ${errorText(error)}`;
}
