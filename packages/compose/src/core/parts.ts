/**
 * Runs the cores in `uses` inside a member. A call to a part works like a quorum call that the member sends only to itself,
 * so it has the same timeouts and replay. The part's reply waits in `step.answers`, so no core is re-entered.
 */
import {
  type AnyShape,
  assertSynchronous,
  type Effects,
  type Event,
  type KeyedName,
  type Name,
  type NodeId,
  PartPort,
  type RequestId,
} from '@troupe/protocol';
import { CopyingPort, needsCopies, problemIn, reportProblem } from '@troupe/protocol/internal';
import { isUserFull, TASKS_MAX, type Upstream } from './backpressure.ts';
import { has, isObject, mustBe } from './handlers.ts';
import type { HandlerReply } from './outcome.ts';
import { pack, unpack } from './packing.ts';
import type { Part, Round, Step, Task } from './state.ts';
import { PARTS_FORMAT } from './stored-parts.ts';

/** The host reaches a part with this handler and the payload `{ name, request }`, and receives the part's reply. */
export const PART_REQUEST = 'troupe/part';

/** A `protocol` ends the generator of the request whose id is the payload. */
export const ABANDON = 'troupe/abandon';

/** A part may have the name of any other field of the context, because those were added later. */
const RESERVED_NAMES: readonly string[] =
  'self nodes others id local majority all at quorum tell sleep random now'.split(' ');

/** Validates the field `uses`, and sorts it by name. @throws TROUPE_DEFINITION_INVALID */
export function checkParts(uses: Readonly<Record<string, Part>>): Record<string, Part> {
  mustBe(!Array.isArray(uses), "'uses' to be an object, such as { store }", 'an array');
  const parts = Object.entries(uses).sort(([a], [b]) => (a < b ? -1 : 1));
  for (const [name, part] of parts) {
    mustBe(
      !RESERVED_NAMES.includes(name) && !(name in {}),
      "each name in 'uses' to differ from the fields of the context",
      name,
    );
    const isValid =
      typeof part?.step === 'function' &&
      (part.definition === undefined ? typeof part.init === 'function' : isObject(part.definition?.on));
    mustBe(isValid, `uses.${name} to be the result of protocol or replicated, or another core`, part?.name ?? part);
  }
  return Object.fromEntries(parts);
}

export function stepPart(step: Step, name: string, event: Event<AnyShape>): void {
  const { program, state, out } = step;
  if (!has(program.parts, name)) return out.ignore('an event for a part that this member does not use');
  const part = program.parts[name] as Part;
  if (part.definition !== undefined) return part.step(state.parts?.[name], event, new NamedPort(step, name));
  const port = new CorePort(step, name, part);
  const effects = needsCopies(part) ? new CopyingPort().onto(port) : port;
  assertSynchronous(part.step(state.parts?.[name], event, effects), part.name);
}

/**
 * A core may store or send its request ids, so each incarnation needs its own range of integers. Multiplying by the
 * golden ratio keeps the ranges of incarnations that differ by `d` about `2 ** 51 / d` apart, or more.
 *
 * @paper Knuth: The art of computer programming, volume 3, §6.4 (Fibonacci hashing)
 */
export const firstRequestIdOf = (incarnation: number): number =>
  Number(BigInt.asUintN(52, BigInt(incarnation) * 0x9e3779b97f4a7n));

/** Passes the call of a round to its part. */
export function callPart(step: Step, task: Task, id: number, { wait, branch }: Round): void {
  const { now, program, state } = step;
  const name = wait.part as string;
  const payload = unpack(wait.payload);
  if (program.parts[name]?.definition === undefined)
    return deferPartRequest(step, name, (state.firstRequestId ?? 0) + id, payload);
  // The part stops working on the call when this task has stopped waiting.
  const timeout = Math.max(0, Math.min(wait.timeout, task.startedAt + task.timeout - now));
  const request = { handler: wait.handler, payload, timeout };
  if (branch !== undefined || step.deferred !== undefined) deferPartRequest(step, name, id, request);
  else if (!program.stopping.has(state)) stepPart(step, name, { kind: 'request', now, id, request });
}

export function deferPartRequest(step: Step, name: string, id: number | null, request: unknown): void {
  if (step.program.stopping.has(step.state)) return;
  (step.deferred ??= []).push(() => stepPart(step, name, { kind: 'request', now: step.now, id, request }));
}

/** Passes an event to the part that it names. Returns false if it is for the member itself. */
export function routeToPart(step: Step, event: Event<AnyShape>): boolean {
  if (event.kind === 'message' && isExcluded(step, event.from, event.message))
    step.out.ignore('a message from a member that may have other code');
  else if (event.kind === 'message' && event.message?.kind === 'part')
    stepPart(step, event.message.part, { ...event, message: event.message.message });
  else if (event.kind === 'timeout' && isOfPart(event.timer))
    stepPart(step, event.timer.key, { ...event, timer: event.timer.name });
  else if ('token' in event && isOfPart(event.token))
    stepPart(step, event.token.key, { ...event, token: event.token.name });
  else if (event.kind === 'request' && event.request?.handler === PART_REQUEST) {
    const { name, request } = event.request.payload ?? {};
    if (!has(step.program.parts, name)) return false;
    stepPart(step, name, { ...event, id: event.id === null ? null : { scope: 0, name: event.id }, request });
  } else return false;
  return true;
}

/** A member's own handlers would run the calls of its peers on an edited table. */
function isExcluded({ program, state }: Step, peer: NodeId, message: AnyShape['Message']): boolean {
  const gate = program.gates.get(state);
  if (gate === undefined || peer === state.self) return false;
  return message?.kind === 'part' ? gate.excludes(message.part, peer) : gate.isWaiting();
}

const isOfPart = (name: Name): name is KeyedName => typeof name === 'object';

class NamedPort extends PartPort implements Upstream {
  protected readonly step: Step;
  protected readonly name: string;

  constructor(step: Step, name: string, part?: Part) {
    super(part);
    this.step = step;
    this.name = name;
  }

  get isUserFull(): boolean {
    const { step } = this;
    return has(step.program.upon ?? {}, this.name) && (step.state.tasks.size >= TASKS_MAX || isUserFull(step));
  }

  override send(to: NodeId, message: unknown, after?: Name): void {
    const { program, state } = this.step;
    if (to === state.self || !program.gates.get(state)?.excludes(this.name, to)) super.send(to, message, after);
  }

  override reply(id: RequestId | null, reply: HandlerReply): void {
    // The id of a round is a number, and that of a `PART_REQUEST` is wrapped.
    if (typeof id === 'object') return super.reply(id?.name ?? null, reply);
    const { self, incarnation } = this.step.state;
    const answers = [{ sequence: id as number, reply: { value: pack(reply, 'reply') } }];
    this.step.answers.push({ to: self, message: { kind: 'answers', incarnation, answers } });
  }

  /** Starts the generator in `upon` that has the part's name. */
  override indicate(value: unknown): void {
    const { program, answers } = this.step;
    if (!has(program.upon ?? {}, this.name)) return;
    const indication = pack(value, 'indication');
    answers.push({ to: null, causes: [{ kind: 'indication', part: this.name, indication }] });
  }

  /** Two parts can report the same topic, and one must not clear the problem of the other. */
  override ignore(reason: string): void {
    const problem = problemIn(reason);
    if (problem === undefined) super.ignore(reason);
    else reportProblem(this.out, `part ${this.name}, ${problem[0]}`, problem[1]);
  }

  protected override get out(): Effects<AnyShape> {
    return this.step.out as Effects<AnyShape>;
  }

  protected override scope(name: Name): KeyedName {
    return { key: this.name, generation: 0, name };
  }

  protected override tag(field: string, value: unknown): unknown {
    const part = this.name;
    return field === 'record' ? { format: PARTS_FORMAT, part, record: value } : { kind: 'part', part, message: value };
  }
}

/** The port of a core that has no handlers. */
class CorePort extends NamedPort {
  override reply(id: RequestId | null, reply: HandlerReply): void {
    if (typeof id === 'object') return super.reply(id, reply);
    const { rounds, firstRequestId = 0 } = this.step.state;
    if (typeof id === 'number' && rounds.get(id - firstRequestId)?.wait.part === this.name)
      super.reply(id - firstRequestId, { value: reply });
  }

  override request(): void {
    mustBe(false, `uses.${this.name} to be stacked on the layer that it sends requests to`, 'a core without it');
  }

  override apply(): void {
    mustBe(false, `uses.${this.name} to need no state machine, unlike raft. Use replicated for that`, 'a command');
  }
}
