/**
 * The plain object that a group is compared with. It applies each command when the first member does, and switches at the
 * position at which the first member does. Every later run of a command, result and read must then agree with it.
 */
import { apply, type Call, commandsOf, init, migrate, type Result, read, type State } from './bank.ts';

/** One call of `upgrade` that may have had an effect. */
export interface Attempt {
  readonly process: string;
  readonly to: number;
}

export class Reference {
  /** The first difference. */
  violation: string | undefined;
  version: number;
  /** The position of the last command that each process has run. */
  readonly positions: Map<string, number> = new Map();
  readonly #founded: number;
  readonly #consentsNeeded: number;
  #state: State;
  /** Every state so far, as text. */
  readonly #history: string[] = [];
  /** The index in the history of the latest state that a caller has seen. */
  #seen = 0;
  /** By call id, the index in the history of the state after it. */
  readonly #applied = new Map<number, number>();
  readonly #rejected = new Set<number>();
  readonly #attempts = new Set<Attempt>();

  /** @param consentsNeeded how many processes must call `upgrade` for a switch */
  constructor(version: number, consentsNeeded: number) {
    this.version = version;
    this.#founded = version;
    this.#consentsNeeded = consentsNeeded;
    this.#state = init(version);
    this.#record();
  }

  get position(): number {
    return this.#state.position;
  }

  /** The latest version to which the group may have switched. */
  get possible(): number {
    return Math.max(this.#founded, ...Array.from(this.#attempts, ({ to }) => to));
  }

  fail(message: string): void {
    this.violation ??= message;
  }

  onUpgradeBegun(attempt: Attempt): void {
    this.#attempts.add(attempt);
  }

  /** The error of the call has promised that nothing has changed. */
  onUpgradeRejected(attempt: Attempt): void {
    this.#attempts.delete(attempt);
    if (!this.#isAllowed(this.version)) this.fail(`the group runs version ${this.version}, but upgrade had no effect`);
  }

  onUpgraded({ to }: Attempt, running: number): void {
    if (running < to) this.fail(`the upgrade to version ${to} resolved with ${running}`);
    this.onRunning(running);
    const first = this.#history.findIndex((text) => (JSON.parse(text) as Result).version >= running);
    this.#onSeen(first);
  }

  /** A member has run a command, for the first time or in a replay. */
  onApplied(process: string, call: Call, result: Result): void {
    this.positions.set(process, result.position);
    if (!this.#applied.has(call.id)) {
      this.onRunning(result.version);
      if (this.#rejected.has(call.id)) this.fail(`${describe(call)} was rejected, and then applied by ${process}`);
      apply(this.version, this.#state, call);
      this.#applied.set(call.id, this.#record());
    }
    this.#compare(`${process} ran ${describe(call)} with the result`, result, this.#applied.get(call.id));
  }

  /** Returns the argument for `onRead`. Call it before the read is sent. */
  beginRead(): number {
    return this.#seen;
  }

  onRead(call: Call, result: Result, oldest: number): void {
    this.onRunning(result.version);
    const index = this.#history.indexOf(textOf(result));
    this.#compare(`${describe(call)} returned`, result, index >= oldest ? index : this.#history.length - 1);
    this.#onSeen(index);
  }

  onResult(call: Call, result: Result): void {
    const index = this.#applied.get(call.id);
    this.#compare(`${describe(call)} returned`, result, index);
    this.#onSeen(index ?? 0);
  }

  /** The error of the call has promised that it has had no effect. */
  onRejected(call: Call): void {
    this.#rejected.add(call.id);
    if (this.#applied.has(call.id)) this.fail(`${describe(call)} was applied, and then rejected`);
  }

  onRemoved(call: Call): void {
    this.onRejected(call);
    if (commandsOf(this.possible).includes(call.handler) && commandsOf(this.version).includes(call.handler))
      this.fail(`${describe(call)} was rejected as removed, but no switch has removed its handler`);
  }

  #onSeen(index: number): void {
    this.#seen = Math.max(this.#seen, index);
  }

  /** A member runs a version. */
  onRunning(version: number): void {
    if (version <= this.version) return;
    if (!this.#isAllowed(version)) this.fail(`version ${version} runs, but upgrade was not called for it`);
    while (this.version < version) {
      this.#state = migrate(++this.version, this.#state);
      this.#record();
    }
  }

  /** Whether enough processes have made a call of `upgrade` that may have had an effect. */
  #isAllowed(version: number): boolean {
    const callers = [...this.#attempts].filter(({ to }) => to >= version).map(({ process }) => process);
    return version === this.#founded || new Set(callers).size >= this.#consentsNeeded;
  }

  #record(): number {
    return this.#history.push(textOf(read(this.version, this.#state))) - 1;
  }

  #compare(subject: string, result: Result, index: number | undefined): void {
    const expected = index === undefined ? 'nothing, because no member has run it' : this.#history[index];
    if (textOf(result) !== expected) this.fail(`${subject} ${textOf(result)}, and the plain object has ${expected}`);
  }
}

const describe = ({ handler, id }: Call): string => `${handler} ${id}`;

/** An engine may reorder the keys of a result. */
function textOf({ version, position, switches, balances }: Result): string {
  return JSON.stringify({ version, position, switches, balances });
}
