/**
 * Applies a core's commands to its state machine. Commands wait until the end of the turn, after its writes and sends
 * have started, so that disks and other members need not wait for a slow machine.
 *
 * A slow command, or a long run of commands, is applied incrementally so that other actors can run. Later commands
 * queue behind it.
 */

import { Queue } from '../collections/queue.ts';
import type { Milliseconds } from '../host/host.ts';

/** The milliseconds of incremental work after which other actors get a turn. */
const TURN_MS = 1;
/**
 * The milliseconds for which one turn's commands are applied without yielding. This is usually enough for all of them.
 */
const UNINTERRUPTED_MS = 10;

/** A step to run in a later turn. */
export type MachineStep<Command> = { readonly what: 'take'; readonly commands: readonly Command[] } | typeof CONTINUE;
const CONTINUE = { what: 'go on' } as const;

interface MachineHost<Command> {
  /** Executes the command, or returns a generator if it must be applied incrementally. */
  execute(command: Command): Generator<void, void, void> | undefined;
  /** Calls `release` at the end of the turn, after the turn's writes have started. */
  atClose(release: () => void): void;
  /** Queues `run(step)` behind the actor's current messages. */
  later(step: MachineStep<Command>): void;
  now(): Milliseconds;
}

export class MachineWork<Command> {
  private readonly host: MachineHost<Command>;
  private gathered: Command[] = [];
  /** The incremental command in progress. */
  private work: Generator<void, void, void> | undefined = undefined;
  /** The queued commands. Undefined while the machine is caught up. */
  private waiting: Queue<Command> | undefined = undefined;
  /** The command that `work` applies. */
  private current: Command | undefined = undefined;

  constructor(host: MachineHost<Command>) {
    this.host = host;
  }

  add(command: Command): void {
    this.gathered.push(command);
    if (this.gathered.length === 1) this.host.atClose(() => this.release());
  }

  run(step: MachineStep<Command>): void {
    if (step.what === 'take') this.take(step.commands);
    else this.proceed();
  }

  /** The backlog, for a snapshot. The command in progress comes first, and starts again after a restore. */
  get behind(): readonly Command[] | undefined {
    const { waiting, work, current } = this;
    const rest = waiting?.toArray();
    return work === undefined ? rest : [current as Command, ...(rest ?? [])];
  }

  /** Restores the backlog from a snapshot. The step that continues it is already in the mailbox. */
  resumeFrom(behind: readonly Command[] | undefined): void {
    this.waiting = behind === undefined ? undefined : Queue.from(behind);
  }

  private release(): void {
    const commands = this.gathered;
    this.gathered = [];
    this.host.later({ what: 'take', commands });
  }

  private take(commands: readonly Command[]): void {
    const until = this.host.now() + UNINTERRUPTED_MS;
    for (const [at, command] of commands.entries()) {
      if (this.waiting !== undefined) {
        this.waiting.push(command);
        // Apply two commands for each new one, so that the machine catches up at any arrival rate.
        this.beginNext();
        this.beginNext();
        continue;
      }
      this.begin(command);
      if (this.work === undefined && (at === commands.length - 1 || this.host.now() < until)) continue;
      this.waiting = Queue.from(commands.slice(at + 1));
      return this.host.later(CONTINUE);
    }
  }

  private proceed(): void {
    const { host } = this;
    const until = host.now() + TURN_MS;
    do {
      if (this.work !== undefined) {
        if (this.work.next().done === true) this.work = undefined;
      } else if (!this.beginNext()) {
        this.waiting = undefined;
        return;
      }
    } while (host.now() < until);
    host.later(CONTINUE);
  }

  /** Starts the next command. Returns false if one is in progress or none is queued. */
  private beginNext(): boolean {
    const { waiting } = this;
    if (this.work !== undefined || waiting === undefined || waiting.size === 0) return false;
    this.begin(waiting.shift());
    return true;
  }

  private begin(command: Command): void {
    this.current = command;
    this.work = this.host.execute(command);
  }
}
