/**
 * Runs the protocols in `uses` inside a member. A call of a part is a round that only this member answers, so it has
 * the timeouts and the replay of any other call. The part's reply waits in `step.answers`, so no core is re-entered.
 */
import {
  type AnyShape,
  type Core,
  type Effects,
  type Event,
  type KeyedName,
  type Name,
  PartPort,
  type RequestId,
} from '@troupe/protocol';
import { problemIn, reportProblem } from '@troupe/protocol/internal';
import { Context } from './context.ts';
import { has, isObject, mustBe } from './handlers.ts';
import type { HandlerReply } from './outcome.ts';
import type { Part, Step } from './state.ts';
import { PARTS_FORMAT } from './stored-parts.ts';
import { pack } from './table/values.ts';

/** The host reaches a part with this handler and the payload `{ name, request }`, and receives the part's reply. */
export const PART_REQUEST = 'troupe/part';

/** The states of the members that are about to stop. Their generators no longer call parts, which are being saved. */
export const stoppingMembers: WeakSet<object> = new WeakSet();

/** Validates the field `uses`, and sorts it by name. @throws TROUPE_DEFINITION_INVALID */
export function checkParts(uses: Readonly<Record<string, Part>>): Record<string, Part> {
  mustBe(!Array.isArray(uses), "'uses' to be an object, such as { store }", 'an array');
  const parts = Object.entries(uses).sort(([a], [b]) => (a < b ? -1 : 1));
  for (const [name, part] of parts) {
    mustBe(!(name in Context.prototype), "each name in 'uses' to differ from the fields of the context", name);
    const isValid = typeof part?.step === 'function' && isObject(part.definition?.on);
    mustBe(isValid, `uses.${name} to be the result of protocol or replicated`, part?.name ?? part);
  }
  return Object.fromEntries(parts);
}

export function stepPart(step: Step, name: string, event: Event<AnyShape>): void {
  const { program, state, out } = step;
  if (!has(program.parts, name)) return out.ignore('an event for a part that this member does not use');
  (program.parts[name] as Core<AnyShape>).step(state.parts?.[name], event, new NamedPort(step, name));
}

/** Passes an event to the part that it names. Returns false if it is for the member itself. */
export function routeToPart(step: Step, event: Event<AnyShape>): boolean {
  if (event.kind === 'message' && event.message?.kind === 'part')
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

const isOfPart = (name: Name): name is KeyedName => typeof name === 'object';

class NamedPort extends PartPort {
  readonly #step: Step;
  readonly #name: string;

  constructor(step: Step, name: string) {
    super();
    this.#step = step;
    this.#name = name;
  }

  override reply(id: RequestId | null, reply: HandlerReply): void {
    // The id of a round is a number, and that of a `PART_REQUEST` is wrapped.
    if (typeof id === 'object') return super.reply(id?.name ?? null, reply);
    const { self, incarnation } = this.#step.state;
    const answers = [{ sequence: id as number, reply: { value: pack(reply, 'reply') } }];
    this.#step.answers.push({ to: self, message: { kind: 'answers', incarnation, answers } });
  }

  /** Two parts can report the same topic, and one must not clear the problem of the other. */
  override ignore(reason: string): void {
    const problem = problemIn(reason);
    if (problem === undefined) super.ignore(reason);
    else reportProblem(this.out, `part ${this.#name}, ${problem[0]}`, problem[1]);
  }

  protected override get out(): Effects<AnyShape> {
    return this.#step.out as Effects<AnyShape>;
  }

  protected override scope(name: Name): KeyedName {
    return { key: this.#name, generation: 0, name };
  }

  protected override tag(field: string, value: unknown): unknown {
    const part = this.#name;
    return field === 'record' ? { format: PARTS_FORMAT, part, record: value } : { kind: 'part', part, message: value };
  }
}
