/** The first argument of a generator. Its members are getters, so that it can be destructured and costs little. */
import { assertOption, type NodeId } from '@troupe/protocol';
import { type BranchRunner, forbidReuse, join } from './branches.ts';
import { carried } from './carried.ts';
import type { GeneratorContext, MemberCallOptions, QuorumCallOptions, Waiting } from './definition.ts';
import { type AnyTable, isObject } from './handlers.ts';
import { enqueue } from './messages.ts';
import { errorOf, type HandlerReply } from './outcome.ts';
import { copyData, pack, unpack } from './packing.ts';
import { partReply } from './part-values.ts';
import { deferPartRequest } from './parts.ts';
import { startSend, testsOf, tooManySends } from './rounds.ts';
import type { Part, RoundResult, Step, Task, Wait } from './state.ts';

/** The execution that a context belongs to. */
export interface Runner extends BranchRunner {
  readonly step: Step;
  readonly task: Task;
  /** Whether a function of `until`, `where` or `same` is running. A replay would not repeat its actions. */
  isTesting: boolean;
  /** Announces a wait, which the generator must start before it next has to wait. */
  create(wait: Wait): void;
  /** Runs an effect that needs no waiting. A replay returns the recorded result instead. */
  perform<T>(input: readonly unknown[], effect: () => T): T;
}

type Api = GeneratorContext<AnyTable>;

export class Context implements Api {
  readonly #runner: Runner;

  constructor(runner: Runner) {
    this.#runner = runner;
    const { parts, indicates } = runner.step.program;
    for (const name in parts) Reflect.set(this, name, this.#partCalls(name, parts[name] as Part));
    if (indicates !== undefined)
      Reflect.set(this, 'indicate', (...values: unknown[]) => this.#indicate(indicates(...values)));
  }

  // A part or a field that the program assigns hides the getter of the same name.
  static {
    for (const name of ['send', 'until', 'parallel', 'race'])
      Object.defineProperty(Context.prototype, name, {
        set(this: Context, value: unknown) {
          Object.defineProperty(this, name, { value, enumerable: true, writable: true, configurable: true });
        },
      });
  }

  get self(): NodeId {
    return this.#runner.step.state.self;
  }

  get nodes(): NodeId[] {
    return [...this.#runner.step.state.nodes];
  }

  get others(): NodeId[] {
    return this.nodes.filter((node) => node !== this.self);
  }

  get id(): string {
    const { step, task } = this.#runner;
    return `${this.self}/${step.state.incarnation}/${task.number}`;
  }

  get local(): Api['local'] {
    return this.#calls([this.self], 1, true);
  }

  get majority(): Api['majority'] {
    const { nodes } = this;
    return this.#calls(nodes, (nodes.length >> 1) + 1, false);
  }

  get all(): Api['all'] {
    const { nodes } = this;
    return this.#calls(nodes, nodes.length, false);
  }

  get at(): Api['at'] {
    return (member) => {
      const found = Number.isInteger(member) ? this.nodes.at(member as number) : undefined;
      return this.#calls(this.#members([found ?? member]), 1, true);
    };
  }

  get quorum(): Api['quorum'] {
    return (size, given = this.nodes) => {
      const members = this.#members(given);
      assertOption(isCount(size) && size <= members.length, `a quorum size from 0 to ${members.length}`, size);
      return this.#calls(members, size, false);
    };
  }

  get tell(): Api['tell'] {
    return (given) =>
      this.#oneWay('tell', given, (step, members, handler, payload) => {
        enqueue(step, members, { sequence: step.state.nextSequence++, handler, payload, isOneWay: true });
        return undefined;
      });
  }

  get send(): Api['send'] {
    return (given) => this.#oneWay('send', given, startSend);
  }

  get until(): Api['until'] {
    return (condition, options) => {
      assertOption(typeof condition === 'function', 'the condition of until to be a function of the state', condition);
      const timeout = timeoutOf(options);
      const wait: Wait = { kind: 'until', handler: 'until', payload: null, members: [this.self], size: 1, timeout };
      testsOf.set(wait, { condition: this.#pure(condition), original: condition });
      return this.#wait(wait, false) as never;
    };
  }

  get parallel(): Api['parallel'] {
    return (branches) => this.#join('parallel', branches) as never;
  }

  get race(): Api['race'] {
    return (branches) => this.#join('race', branches) as never;
  }

  get sleep(): Api['sleep'] {
    return (ticks) => {
      assertOption(isCount(ticks), 'the ticks of sleep to be a non-negative integer', ticks);
      return this.#wait(
        { handler: 'sleep', payload: ticks, members: [], size: 1, timeout: ticks },
        true,
      ) as Waiting<void>;
    };
  }

  get random(): Api['random'] {
    return (n) => {
      assertOption(isCount(n) && n > 0, 'the argument of random to be a positive integer', n);
      return this.#runner.perform(['random', n], () => this.#runner.step.out.choose('random', n));
    };
  }

  get now(): Api['now'] {
    return () => this.#runner.perform(['now'], () => this.#runner.step.now);
  }

  #indicate(indication: unknown): void {
    const packed = pack(indication, 'indication');
    this.#runner.perform(['indicate', packed], () => this.#runner.step.out.indicate(unpack(packed)));
  }

  #carried(payload: unknown): unknown {
    return carried(payload, 'payload', this.#runner.step.state);
  }

  #members(given: readonly unknown[]): NodeId[] {
    const { nodes } = this;
    const members = nodes.filter((node) => Array.isArray(given) && given.includes(node));
    if (members.length !== given?.length) assertOption(false, `different members among ${nodes.join(', ')}`, given);
    return members;
  }

  #oneWay<Calls>(name: string, given: string | readonly string[], transmit: typeof startSend): Calls {
    const members = this.#members(typeof given === 'string' ? [given] : given);
    return this.#methods((handler, original) => {
      const payload = this.#carried(original);
      const behind = this.#runner.perform([name, members, handler, payload], () =>
        transmit(this.#runner.step, members, handler, payload),
      );
      if (behind !== undefined) throw tooManySends(this.self, behind);
    });
  }

  #join(name: 'parallel' | 'race', branches: readonly Waiting<unknown>[]): Waiting<unknown> {
    const isValid = Array.isArray(branches) && branches.every((branch) => branch?.[Symbol.toStringTag] === 'Generator');
    assertOption(isValid, `the argument of ${name} to be an array of calls or generators, without yield*`, branches);
    assertOption(name === 'parallel' || branches.length > 0, 'race to have at least one branch', branches);
    assertOption(new Set(branches).size === branches.length, `each branch of ${name} to appear once`, branches.length);
    const created: Wait = { handler: name, payload: undefined, members: [], size: 0, timeout: Infinity };
    this.#runner.create(created);
    return join(this.#runner, created, [...branches]);
  }

  #calls<Calls>(members: readonly NodeId[], size: number, isSingle: boolean): Calls {
    return this.#methods((handler, payload, options) =>
      !isSingle && isObject(options) && ('where' in options || 'same' in options || 'onRejected' in options)
        ? this.#testedCall({ handler, payload: this.#carried(payload), members, size }, options)
        : this.#wait(
            { handler, payload: this.#carried(payload), members, size, timeout: timeoutOf(options) },
            isSingle,
          ),
    );
  }

  #testedCall(call: Omit<Wait, 'timeout'>, given: QuorumCallOptions<unknown>): Waiting<unknown> {
    const { where, same, onRejected, ...options } = given;
    for (const test of [where, same])
      assertOption(test === undefined || typeof test === 'function', "'where' and 'same' to be functions", test);
    const timeout = timeoutOf(options);
    if (onRejected !== undefined) {
      const isPlain = typeof onRejected === 'function' && !(Symbol.toStringTag in onRejected);
      assertOption(isPlain, "'onRejected' to be a synchronous function, and no generator", onRejected);
      assertOption((where ?? same) !== undefined, "a call with 'onRejected' to have 'where' or 'same'", options);
    }
    const tested = { kind: 'tested', ...(onRejected && { reportsRejected: true }) } as const;
    const wait: Wait = { ...call, timeout, ...(call.size > 0 && tested) };
    testsOf.set(wait, { where: where && this.#pure(where), same: same && this.#pure(same) });
    this.#runner.create(wait);
    return waitFor(this.#runner, wait, false, onRejected);
  }

  #pure<Inputs extends unknown[]>(test: (...inputs: Inputs) => unknown): (...inputs: Inputs) => unknown {
    const runner = this.#runner;
    return (...inputs) => {
      runner.isTesting = true;
      try {
        return test(...inputs);
      } finally {
        runner.isTesting = false;
      }
    };
  }

  #coreCalls(part: string): unknown {
    const call = { handler: 'request', members: [this.self], size: 1, part };
    return {
      request: (request: unknown, options?: MemberCallOptions) =>
        this.#wait({ ...call, payload: pack(request, 'request'), timeout: timeoutOf(options) }, true),
      tell: (request: unknown): void => {
        const packed = pack(request, 'request');
        this.#runner.perform(['tell', part, packed], () =>
          deferPartRequest(this.#runner.step, part, null, unpack(packed)),
        );
      },
    };
  }

  #partCalls(part: string, { definition }: Part): unknown {
    if (definition === undefined) return this.#coreCalls(part);
    const { on, reads, writes } = definition;
    const members = [this.self];
    return this.#methods(
      (handler, payload, options) =>
        this.#wait(
          { handler, payload: pack(payload, 'payload'), members, size: 1, timeout: timeoutOf(options), part },
          true,
        ),
      // The reads of a `protocol` are for its members only.
      writes === undefined ? { ...on, ...reads } : on,
    );
  }

  #methods<Calls>(
    call: (handler: string, payload: unknown, options?: MemberCallOptions) => unknown,
    handlers: AnyTable = this.#runner.step.program.handlers,
  ): Calls {
    const methods: Record<string, unknown> = {};
    for (const handler in handlers)
      methods[handler] = (payload: unknown, options?: MemberCallOptions) => call(handler, payload, options);
    return methods as Calls;
  }

  #wait(wait: Wait, isSingle: boolean): Waiting<unknown> {
    this.#runner.create(wait);
    return waitFor(this.#runner, wait, isSingle);
  }
}

const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 0;

function timeoutOf(options: MemberCallOptions | undefined): number {
  if (options === undefined) return Infinity;
  const isValid = isObject(options) && Object.keys(options).every((key) => key === 'timeout');
  assertOption(isValid, 'a call to have one payload, and then at most { timeout }', options);
  const { timeout = Infinity } = options as MemberCallOptions;
  assertOption(timeout === Infinity || isCount(timeout), 'timeout to be a non-negative integer', timeout);
  return timeout;
}

type OnRejected = QuorumCallOptions<unknown>['onRejected'];

function waitFor(runner: Runner, wait: Wait, isSingle: boolean, onRejected?: OnRejected): Waiting<unknown> {
  const generator = resultOf(wait, isSingle, onRejected, () => forbidReuse(runner, generator));
  return generator;
}

function* resultOf(wait: Wait, isSingle: boolean, onRejected: OnRejected, onEnded: () => void): Waiting<unknown> {
  let reply: RoundResult<unknown[]> | undefined;
  try {
    reply = (yield wait) as RoundResult<unknown[]>;
  } finally {
    if (reply === undefined) onEnded();
  }
  if (wait.part !== undefined) return valueIn(partReply(reply));
  if (reply.rejected !== undefined)
    for (const [member, result] of reply.rejected) onRejected?.(copyData(result), member);
  const values = valueIn(reply);
  if (wait.kind === 'until') return copyData(values);
  return isSingle ? copyData(values[0]) : values.map((value) => copyData(value));
}

function valueIn<Value>(reply: HandlerReply<Value>): Value {
  if ('error' in reply) throw errorOf(reply.error);
  return reply.value;
}
