/**
 * What a core hands to its machine in one turn. It waits for the end of the turn, behind what that persists and sends: a
 * machine may take its time, and disks and other members that go to work before it need not wait for it.
 *
 * A command that takes long is done in turns, so that the rest of the thread goes on, and so are many; those behind wait, and come
 * in turns too.
 */
import type { Milliseconds } from '../host.ts';
import { Queue } from '../queue.ts';

/** Others have their turn after so long. Milliseconds. */
const TURN_MS = 1;
/** What one turn hands over is mostly done by then, and so at once. Milliseconds. */
const AT_ONCE_MS = 10;

/** What is to be done on a later turn. */
export type MachineStep<Command> = { readonly what: 'take'; readonly commands: readonly Command[] } | typeof GO_ON;
const GO_ON = { what: 'go on' } as const;

interface MachineHost<Command> {
  /** Executes the command; one that takes long it gives as work, which yields wherever it may pause. */
  execute(command: Command): Generator<void, void, void> | undefined;
  /** Calls back once what the turn persists is on its way. */
  atClose(release: () => void): void;
  /** Calls `run(step)` behind all that is to be done now, in order. */
  later(step: MachineStep<Command>): void;
  now(): Milliseconds;
}

export class MachineWork<Command> {
  private readonly host: MachineHost<Command>;
  private gathered: Command[] = [];
  /** What takes long, and is under way. */
  private work: Generator<void, void, void> | undefined = undefined;
  /** Those behind it; undefined while the machine is not behind. */
  private waiting: Queue<Command> | undefined = undefined;
  /** What `work` does. */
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
    else this.goOn();
  }

  /** Those that a step is on its way for. What is under way stands first, and is begun again by who goes on from here. */
  get behind(): readonly Command[] | undefined {
    const { waiting, work, current } = this;
    const rest = waiting?.toArray();
    return work === undefined ? rest : [current as Command, ...(rest ?? [])];
  }

  /** Where another was: a step is on its way. */
  goOnFrom(behind: readonly Command[] | undefined): void {
    this.waiting = behind === undefined ? undefined : Queue.from(behind);
  }

  private release(): void {
    const commands = this.gathered;
    this.gathered = [];
    this.host.later({ what: 'take', commands });
  }

  private take(commands: readonly Command[]): void {
    const until = this.host.now() + AT_ONCE_MS;
    for (const [at, command] of commands.entries()) {
      if (this.waiting !== undefined) {
        this.waiting.push(command);
        // Two for each that comes: so the machine catches up, whatever comes in a turn.
        this.beginNext();
        this.beginNext();
        continue;
      }
      this.begin(command);
      if (this.work === undefined && (at === commands.length - 1 || this.host.now() < until)) continue;
      this.waiting = Queue.from(commands.slice(at + 1));
      return this.host.later(GO_ON);
    }
  }

  private goOn(): void {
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
    host.later(GO_ON);
  }

  /** False where something is under way, or nothing waits. */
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
