/** Predicts one call of a workflow's function, turn by turn. */
import {
  type Call,
  type Deployment,
  type Input,
  type Instruction,
  isCall,
  isPresent,
  type Statement,
} from '../program.ts';
import { ambiguousIf } from './event-queue.ts';
import { type Decisions, type Failure, failure, failureText, REJECTED, type Turn } from './history.ts';
import { isOpen, type Operation, Promises } from './promises.ts';

export interface Context {
  readonly programs: readonly (readonly Instruction[])[];
  readonly deployment: Deployment;
  childId(name: string): string;
  onAwaitsOther(): void;
}

export interface End {
  readonly output?: string;
  readonly next?: Input;
  readonly error?: Failure;
  /** The turn that has brought the error. */
  readonly source?: number | undefined;
}

export const AWAITS_OTHER: Failure = failure('NONDETERMINISTIC');

const PROBLEMS: Partial<Record<Statement['kind'], Failure>> = {
  'unknown child': failure('UNKNOWN', 'unknown'),
  'invalid race': { code: 'TROUPE_OPTION_INVALID' },
  'large progress': failure('TOO_LARGE'),
};

export class ReferenceFunction {
  readonly promises: Promises = new Promises();
  readonly trace: string[] = [];
  turns = 0;
  /** The reason to park the run. */
  problem: Failure | undefined;
  awaitsOther = false;
  readonly #context: Context;
  readonly #variables = new Map<string, Operation>();
  readonly #versions = new Map<string, number>();
  readonly #markers = new Set<string>();
  #body: Generator<void, End | undefined> | undefined;
  #end: End | undefined;
  #turn!: { readonly made: Decisions; readonly recorded: Decisions | undefined; readonly isReplay: boolean };

  constructor(context: Context) {
    this.#context = context;
  }

  /** Detached children begin, and steps that have not lost a race end, before the function's result counts. */
  get end(): End | undefined {
    if (!this.#end || this.#end.error) return this.#end;
    const { all } = this.promises;
    const steps = all.filter(({ call }) => call.kind === 'step');
    if (all.some((each) => each.call.child?.isDetached && isOpen(each))) return undefined;
    if (steps.some((each) => isOpen(each) && each.observers !== 0 && !each.isRaced)) return undefined;
    const unhandled = steps.find(({ result, observers }) => result?.error && observers === undefined)?.result;
    return unhandled?.error ? { error: unhandled.error, source: unhandled.turn } : this.#end;
  }

  /** Whether the history has a marker that this code lacks. */
  get isOutdated(): boolean {
    return this.#markers.values().some((name) => !this.#versions.has(name));
  }

  canUndo(index: number): boolean {
    const call = this.promises.all[index]?.call;
    return call !== undefined && this.#hasUndo(call);
  }

  replay(turns: readonly Turn[]): void {
    for (const turn of turns) {
      if (this.problem) return;
      for (const [name, version] of turn.decisions?.versions ?? []) if (version > 0) this.#markers.add(name);
      if (turn.isVoid) this.turns++;
      else this.apply(turn, turn.decisions?.time as number, true);
    }
  }

  apply({ at, input, decisions: recorded }: Turn, time: number, isReplay = false): Decisions {
    const { promises } = this;
    const made: Decisions = { time, calls: [], versions: new Map(), changes: new Map() };
    this.#turn = { made, recorded, isReplay };
    const arrival = { at: (promises.arrivedAt = Math.max(promises.arrivedAt, at)), turn: this.turns++ };
    const operation = input.type === 'outcome' ? promises.all[input.index] : undefined;
    if (input.type === 'start') this.#body = this.#interpret(input.input);
    else if (input.type === 'event') promises.addEvent({ ...arrival, event: input.name, value: input.value });
    else if (operation && !operation.result)
      Object.assign(operation, { result: { ...input, ...arrival }, isWithdrawn: false });
    do this.#end ??= this.#body?.next().value ?? undefined;
    while (!this.#end && !this.problem && promises.deliver());
    promises.endTurn(made);
    const missing = recorded?.calls[made.calls.length];
    if (missing || (isReplay && this.end)) this.problem ??= failure('NONDETERMINISTIC', missing?.name || undefined);
    if (!isReplay && !this.end && !promises.all.some(isOpen)) this.problem ??= AWAITS_OTHER;
    return made;
  }

  *#interpret({ program }: Input): Generator<void, End | undefined> {
    const { programs, deployment } = this.#context;
    for (const each of programs[program]?.filter((part) => isPresent(part, deployment)) ?? []) {
      if (this.problem || this.awaitsOther) break;
      if (isCall(each)) this.#call(each);
      else if (each.kind === 'join') {
        const operations = each.members.map(({ variable }) => this.#variables.get(variable) as Operation);
        const isNative = each.by === 'race' || each.by === 'any';
        if (isNative && !this.#turn.isReplay && operations.some(({ call }) => call.kind === 'wait')) {
          this.problem = failure('RACE_INVALID');
          break;
        }
        const { value, error } = yield* this.promises.join(each, operations);
        const source = operations.find(({ result }) => result?.error === error)?.result?.turn;
        if (error && each.onError !== 'catch')
          return { error: each.onError === 'wrap' ? { code: 'WRAPPED', cause: error } : error, source };
        this.#note(error ? failureText(error) : String(value));
      } else {
        const end = this.#perform(each);
        if (end !== undefined) return end;
      }
    }
    return undefined;
  }

  #note(text: string): void {
    this.trace.push(`${text} at ${this.#turn.made.time}`);
  }

  #perform(statement: Statement): End | undefined {
    const { kind } = statement;
    const { deployment } = this.#context;
    if (kind === 'bug' || kind === 'reject') return { error: { code: kind === 'bug' ? 'BUG' : REJECTED } };
    if (kind === 'return') return { output: statement.output };
    if (kind === 'continue') {
      if (!this.promises.stranded.some(({ result }) => result)) return { next: statement.input };
      this.problem = failure('WAIT_DUPLICATE');
    } else if (kind === 'observe') this.promises.observe(this.#variables.get(statement.variable) as Operation);
    else if (kind === 'version') {
      if (this.#version(statement.name, statement.latest[deployment.index] as number) > 0)
        this.#call(statement.guarded);
    } else if (kind === 'await other') {
      this.awaitsOther = true;
      this.#context.onAwaitsOther();
    } else this.problem = PROBLEMS[kind];
    return undefined;
  }

  #version(name: string, latest: number): number {
    const { made, recorded } = this.#turn;
    const version = this.#versions.get(name) ?? (recorded ? (recorded.versions.get(name) ?? 0) : latest);
    if (!this.#versions.has(name)) {
      if (version > latest) this.problem = failure('NONDETERMINISTIC');
      else for (const versions of [made.versions, this.#versions]) versions.set(name, version);
    }
    this.#note(`version ${version}`);
    return this.problem ? 0 : version;
  }

  #call(call: Call): void {
    const { kind, name, variable, child, ticks = Infinity } = call;
    const { made, isReplay } = this.#turn;
    const expected = this.#turn.recorded?.calls[made.calls.length];
    if (this.#variables.has(variable)) this.problem = failure('STEP_DUPLICATE', name);
    else if (expected ? expected.kind !== kind || expected.name !== name : isReplay)
      this.problem = failure('NONDETERMINISTIC', expected?.name || name || undefined);
    if (this.problem) return;
    ambiguousIf(
      expected && expected.variable !== variable && kind !== 'random',
      'a call takes the place of a similar one',
    );
    const childId = child && (child.id ?? this.#context.childId(name));
    const recorded = expected ?? { kind, name, variable, childId, hasUndo: this.#hasUndo(call) };
    const operation = { index: this.promises.all.length, call, recorded, dueAt: made.time + ticks };
    made.calls.push(recorded);
    this.#variables.set(variable, operation);
    if (!this.promises.add(operation)) this.problem = failure('WAIT_DUPLICATE');
  }

  #hasUndo({ undo, child }: Call): boolean {
    return isPresent(undo, this.#context.deployment) && !child?.isDetached;
  }
}
