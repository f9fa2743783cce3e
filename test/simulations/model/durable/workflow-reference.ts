/** The reference implementation of workflows. Each run is a generator, which yields its status while it cannot continue. */
import type { RunStatus } from '@troupe/workflow';
import { REQUESTED } from './part.ts';
import { EVENTS, type Instruction, LIMIT, type Outside, outputOf, type Program } from './workflow-programs.ts';

export type WorkflowName = 'Free' | 'Limited';
type Steps<T> = Generator<RunStatus, T, void>;

export class ReferenceWorkflows {
  /** By id, in the order of their starts. */
  readonly runs: Map<string, ReferenceRun> = new Map();
  readonly effects: Set<string> = new Set();
  readonly repaired: Outside['repaired'];
  /** For each concurrency limit, the runs that hold a slot, followed by those that wait. */
  readonly slots: Map<string, ReferenceRun[]> = new Map();
  /** The number of times that timers were due, and the number of rounds that have ended. */
  ticks = 0;
  round = 0;
  hasChanged = false;

  constructor({ repaired }: Outside) {
    this.repaired = repaired;
  }

  begin(workflow: WorkflowName, id: string, program: Program, parent?: string): ReferenceRun {
    const run = new ReferenceRun(this, workflow, id, program, parent);
    this.runs.set(id, run);
    return run;
  }

  advance(): void {
    do {
      this.hasChanged = false;
      for (const run of this.runs.values()) run.advance();
    } while (this.hasChanged);
  }
}

export class ReferenceRun {
  readonly workflow: WorkflowName;
  readonly id: string;
  readonly program: Program;
  readonly parent: string | undefined;
  readonly trace: string[] = [];
  readonly unread: { readonly name: string; readonly payload: string }[] = [];
  /** The steps of this generation that have ended, as `name status attempts`. */
  steps: string[] = [];
  status: RunStatus = 'running';
  ending: 'failed' | 'cancelled' | 'terminated' | undefined;
  endedInRound: number | undefined;
  generation = 0;
  /** The instruction that has parked the run. */
  parkedAt: string | undefined;
  readonly #all: ReferenceWorkflows;
  #body: Steps<RunStatus>;
  #undoable: (readonly [Instruction, result: string | undefined])[] = [];
  #child: ReferenceRun | undefined;

  constructor(all: ReferenceWorkflows, workflow: WorkflowName, id: string, program: Program, parent?: string) {
    this.#all = all;
    this.workflow = workflow;
    this.id = id;
    this.program = program;
    this.parent = parent;
    this.#body = this.#interpret();
  }

  get hasEnded(): boolean {
    return this.endedInRound !== undefined;
  }

  get output(): string | undefined {
    return this.status === 'completed' ? outputOf(this.program, this.trace) : undefined;
  }

  advance(): void {
    if (this.hasEnded) return;
    const { done, value } = this.#body.next();
    this.status = value;
    if (!done) return;
    this.endedInRound = this.#all.round;
    this.#all.hasChanged = true;
  }

  stop(ending: 'cancelled' | 'terminated'): void {
    if (this.hasEnded || (this.ending !== undefined && ending === 'cancelled')) return;
    this.#child?.stop(ending);
    this.#body = this.#unwind(ending);
  }

  *#interpret(): Steps<RunStatus> {
    if (this.workflow === 'Limited') {
      yield* this.#acquire(this.program.tenant, 1);
      yield* this.#acquire('', LIMIT);
    }
    for (const instruction of this.program.instructions) {
      if (instruction.kind === 'fail') return yield* this.#unwind('failed');
      if (instruction.kind !== 'continue') this.trace.push(String(yield* this.#perform(instruction)));
      else [this.steps, this.#undoable, this.generation] = [[], [], this.generation + 1];
    }
    return 'completed';
  }

  *#acquire(slot: string, limit: number): Steps<void> {
    const queue = [...(this.#all.slots.get(slot) ?? []), this];
    this.#all.slots.set(slot, queue);
    while (queue.filter(({ hasEnded }) => !hasEnded).length > limit) yield 'waiting';
  }

  *#perform(instruction: Instruction): Steps<unknown> {
    const { kind, name } = instruction;
    switch (kind) {
      case 'version':
        return 2;
      case 'bug':
      case 'wrong argument':
        yield* this.#untilRepaired(name);
        return kind === 'bug' ? undefined : 2;
      case 'sleep':
        return yield* this.#wait([], true);
      case 'race':
        return yield* this.#wait(EVENTS, false);
      case 'wait':
      case 'timed race':
        return yield* this.#wait([instruction.event], kind !== 'wait');
      case 'timed wait':
        return (yield* this.#wait([instruction.event], true)) ?? 'TROUPE_WORKFLOW_EVENT_TIMEOUT';
      case 'detached':
        return this.#all.begin('Free', name, instruction.program).id;
      case 'child': {
        const child = (this.#child = this.#all.begin('Free', name, instruction.program, this.id));
        while (!child.hasEnded) yield 'waiting';
        if (child.output !== undefined) this.#undoable.push([instruction, child.output.trim()]);
        return child.output?.trim() ?? `TROUPE_WORKFLOW_${child.status.toUpperCase()}`;
      }
      default:
        return yield* this.#step(instruction);
    }
  }

  *#step(instruction: Instruction): Steps<string> {
    const { kind, name } = instruction;
    this.steps.push(`${name} failed ${kind === 'rejected' ? 1 : 2}`);
    if (kind !== 'rejected') this.#undoable.push([instruction, undefined]);
    if (kind === 'rejected' || kind === 'broken') return REQUESTED;
    if (kind === 'buggy') yield* this.#untilRepaired(name);
    this.steps.splice(-1, 1, `${name} completed ${kind === 'flaky' || kind === 'stalled' ? 2 : 1}`);
    this.#undoable.splice(-1, 1, [instruction, name]);
    this.#all.effects.add(`${this.id}/${name}`);
    return name;
  }

  *#wait(names: readonly string[], isTimed: boolean): Steps<string | undefined> {
    for (const { ticks } = this.#all; !isTimed || ticks === this.#all.ticks; yield 'waiting') {
      const index = this.unread.findIndex(({ name }) => names.includes(name));
      if (index >= 0) return this.unread.splice(index, 1)[0]?.payload;
    }
    return undefined;
  }

  *#untilRepaired(name: string): Steps<void> {
    this.parkedAt = `${this.id}/${name}`;
    while (!this.#all.repaired.has(this.parkedAt)) yield 'parked';
  }

  *#unwind(ending: NonNullable<ReferenceRun['ending']>): Steps<RunStatus> {
    this.ending = ending;
    if (ending === 'terminated') return ending;
    while (this.#child?.hasEnded === false) yield 'compensating';
    for (const [{ kind, name }, result] of this.#undoable.toReversed()) {
      if (kind === 'sticky') yield* this.#untilRepaired(name);
      this.#all.effects.add(`${this.id}/${name} undone: ${result}`);
    }
    return ending;
  }
}
