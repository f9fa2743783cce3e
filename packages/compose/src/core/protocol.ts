/** Builds a core from handlers that members call on each other, and from generators that make those calls. */
import { assertOption, type Core, type Event, type NodeId, sortedIds, type Ticks } from '@troupe/protocol';
import { copyValue, needsNoCopies } from '@troupe/protocol/internal';
import {
  beginIncarnation,
  fold,
  initialStore,
  onCalls,
  onSave,
  rebuiltStore,
  replayedWrites,
  write,
} from './callee.ts';
import {
  addCausedTask,
  needsPeriods,
  oldestCallTo,
  onAbandon,
  onAnswers,
  onCancel,
  onPeriod,
  onRequest,
  onRoundTimeout,
  startQueued,
  startTask,
} from './caller.ts';
import { checksumOf } from './checksums.ts';
import type { Group, PartOptions, ProtocolDefinition, ProtocolOptions, Tables, Testable } from './definition.ts';
import {
  CANCEL,
  checkFields,
  checkHandlers,
  type Defined,
  has,
  isObject,
  mustBe,
  mustHaveFormat,
  type None,
  type ResultOf,
  SAVE,
} from './handlers.ts';
import { isMessage, pagesOf } from './messages.ts';
import { rejectMisspelledNames } from './misspelled.ts';
import { ABANDON, checkParts, routeToPart, stepPart } from './parts.ts';
import type { Call, Calls, Held, Member, MemberState, Part, Program, Protocol, Step, Stored } from './state.ts';
import { type OwnCore, withStoredParts } from './stored-parts.ts';
import { ensureVolatile } from './volatile.ts';

const FIELDS = {
  name: 'string',
  uses: 'object',
  indicates: 'function',
  init: 'function',
  volatile: 'function',
  reads: 'object',
  writes: 'object',
  volatileWrites: 'object',
  upon: 'object',
  start: 'function',
  on: 'object',
  timers: 'object',
  rebuild: 'function',
};

/** Generators in `upon` can start each other without waiting. After this many turns, they let other events in. */
const TURNS_MAX = 64;

/** @internal */
type WithOptionalInit<Definition extends { init: unknown }> = Omit<Definition, 'init'> &
  Partial<Pick<Definition, 'init'>>;

const noState = (): object => ({});
const noResult = (): void => {};

/** The key of the program on a core's `step`, which the core keeps when it is spread, unless it is wrapped. */
const PROGRAM = Symbol('program');

export const findProgram = (core: { readonly step?: object }): Program | undefined =>
  (core?.step as { readonly [PROGRAM]?: Program } | undefined)?.[PROGRAM];

/**
 * Defines a protocol whose members each keep a durable state and call each other. It returns a core (a sans-I/O protocol
 * state machine), which stores the writes, retransmits the calls and drops duplicates. `defineProtocol` runs it.
 *
 * @returns the core, with its `definition`. Spread that to define a variant.
 * @throws TROUPE_DEFINITION_INVALID
 * @example
 * ```ts
 * import { protocol } from 'troupe/compose';
 *
 * const highest = protocol({
 *   init: () => ({ bid: 0 }),
 *   writes: { raise: (state, bid: number) => (state.bid = Math.max(state.bid, bid)) },
 *   on: {
 *     *bid({ majority }, bid: number) {
 *       return Math.max(...(yield* majority.raise(bid)));
 *     },
 *   },
 * });
 * ```
 */
export function protocol<
  State extends object,
  On,
  Reads = None,
  Writes = None,
  Uses = None,
  Upon extends string = never,
  Indicates = never,
  Memory = never,
  VolatileWrites = None,
  Reactions = None,
>(
  given: WithOptionalInit<
    ProtocolDefinition<State, Reads, Writes, On, Uses, Upon, Indicates, Memory, VolatileWrites, Reactions>
  >,
): Core<Protocol<State, Testable<On>, PartOptions<Uses>, ResultOf<Indicates>, Memory>> &
  Defined<
    ProtocolDefinition<State, Reads, Writes, On, Uses, Upon, Indicates, Memory, VolatileWrites, Reactions>,
    Tables<Uses, Reads, Writes, On, VolatileWrites, Reactions>
  > {
  const isStateless =
    isObject(given) && (given.init ?? given.writes ?? (given.volatile ? undefined : given.reads)) === undefined;
  const definition = (isStateless ? { ...given, init: noState } : given) as unknown as ProtocolDefinition<
    State,
    Reads,
    Writes,
    On
  >;
  checkFields('protocol', definition, FIELDS);
  const { name = 'protocol', uses = {}, init, reads = {}, writes = {}, upon, start, on, timers = {} } = definition;
  const { rebuild = Object.is(init, noState) && Object.keys(writes).length === 0 ? noState : undefined } = definition;
  const parts = checkParts(uses as Program['parts']);
  const { volatile, volatileWrites = {} } = definition;
  mustBe(
    volatile !== undefined || definition.volatileWrites === undefined,
    "a protocol with 'volatileWrites' to have 'volatile'",
    volatile,
  );
  checkHandlers([reads, writes, volatileWrites], false);
  checkHandlers([on], true);
  for (const [key, timer] of Object.entries(timers)) {
    mustBe(
      Number.isSafeInteger(timer?.every) && timer.every > 0,
      `timers.${key}.every to be a positive integer`,
      timer?.every,
    );
    checkHandlers([{ [`timers.${key}.run`]: timer.run }], true);
  }
  const code = checksumOf(`${Object.entries(writes)}`);
  const handlers: Record<string, unknown> = { ...reads, ...writes, ...volatileWrites };
  const declared = [...Object.keys(handlers), ...Object.keys(parts)];
  for (const name of Object.keys(upon ?? {})) if (!declared.includes(name)) handlers[name] = noResult;
  const [hosts, gates, stopping] = [new WeakMap(), new WeakMap(), new WeakSet()];
  const generators = { upon, start, on, timers };
  const { indicates } = definition;
  const program = {
    parts,
    writes,
    code,
    volatile,
    volatileWrites,
    handlers,
    ...generators,
    indicates,
    hosts,
    gates,
    stopping,
  } as unknown as Program;
  checkReactions(program);
  rejectMisspelledNames(program, declared);
  const core: OwnCore = {
    name,
    rejectsOlderCopy: true,
    init(options, durable) {
      const state = memberState(
        options,
        (copyValue(durable) as Stored | undefined) ?? initialStore(groupOf(options), init(groupOf(options))),
      );
      const replayed = durable && replayedWrites.get(durable);
      if (replayed !== undefined) replayedWrites.set(state, replayed);
      return state;
    },
    fold: (durable, record) => fold(program.writes, durable, record),
    step(state, event, out) {
      const step: Step = { program, state, now: event.now, out, outbox: new Map(), answers: [], deferred: undefined };
      ensureVolatile(step);
      if (state.parts === undefined || !routeToPart(step, event)) dispatch(step, event);
      flush(step);
    },
  };
  if (rebuild !== undefined)
    core.rebuild = (options, others) => {
      for (const other of others) mustHaveFormat(other);
      const states = others.map(({ data }) => data as State);
      return rebuiltStore(groupOf(options), rebuild(states, groupOf(options)), others);
    };
  Object.defineProperty(core.step, PROGRAM, { value: program });
  return needsNoCopies({
    ...withStoredParts(core, parts),
    definition: { ...definition, uses, reads, writes },
  }) as never;
}

const mayIndicate = ({ definition }: Part): boolean => definition === undefined || definition.indicates !== undefined;

function checkReactions({ upon = {}, start, indicates, handlers, parts }: Program): void {
  checkHandlers([upon], true);
  if (start !== undefined) checkHandlers([{ start }], true);
  for (const name of Object.keys(upon)) {
    const isPart = has(parts, name) && mayIndicate(parts[name] as Part);
    const expected =
      "each name in 'upon' to be either a handler, or a part in 'uses' that is a core or has 'indicates'";
    mustBe(has(handlers, name) !== isPart, expected, name);
  }
  if (indicates === undefined) return;
  checkHandlers([{ indicates }], false);
  mustBe(!has(parts, 'indicate'), "each name in 'uses' to differ from the fields of the context", 'indicate');
}

function groupOf({ self, nodes }: Group): Group {
  assertOption(Array.isArray(nodes) && nodes.includes(self), 'options.nodes to include options.self', nodes);
  return { self, nodes: sortedIds(nodes) };
}

function memberState({ retransmitTicks = 50 }: ProtocolOptions, stored: Stored): MemberState {
  mustHaveFormat(stored);
  assertOption(
    Number.isSafeInteger(retransmitTicks) && retransmitTicks > 0,
    'options.retransmitTicks to be a positive integer',
    retransmitTicks,
  );
  return {
    ...stored,
    period: Math.ceil(retransmitTicks / 2) as Ticks,
    isReady: false,
    isTicking: false,
    nextTask: 0,
    firstQueued: 0,
    nextSequence: 0,
    tasks: new Map(),
    rounds: new Map(),
    oldest: new Map(),
    open: { writes: [], held: [] },
    writing: null,
    failing: new Set(),
  };
}

function dispatch(step: Step, event: Event<Member>): void {
  const { state, out } = step;
  switch (event.kind) {
    case 'start':
      for (const [name, { every }] of Object.entries(step.program.timers)) out.setTimer(`every ${name}`, every);
      if (step.program.start !== undefined) addCausedTask(step, { kind: 'start' });
      for (const name in step.program.parts) stepPart(step, name, event);
      return beginIncarnation(step);
    case 'request':
      if (event.id === null && event.request?.handler === ABANDON) return onAbandon(step, event.request.payload);
      if (event.request?.handler === CANCEL) return onCancel(step, event.id, event.request.payload);
      return event.request?.handler === SAVE ? onSave(step, event.id) : onRequest(step, event);
    case 'message': {
      const { from, message } = event;
      if (message === 'start-queued') return startQueued(step);
      if (!state.nodes.includes(from) || !isMessage(message))
        return out.ignore('a malformed message, or one from outside the group');
      return message.kind === 'calls' ? onCalls(step, from, message) : onAnswers(step, from, message);
    }
    case 'timeout':
      return onTimeout(step, event.timer);
    case 'persist-failed':
      return out.setTimer('rewrite', state.period);
    case 'persisted':
      for (const held of state.writing?.held ?? []) step.answers.push(held);
      if (state.writing?.record.saved !== undefined) state.unsaved = undefined;
      state.writing = null;
      if (state.isReady) return;
      state.isReady = true;
      startQueued(step);
  }
}

function onTimeout(step: Step, timer: Member['Timer']): void {
  const { state, out } = step;
  if (typeof timer === 'number') onRoundTimeout(step, timer);
  else if (timer === 'retransmit') {
    state.isTicking = false;
    onPeriod(step);
    // A link below this core may have lost the message 'start-queued'.
    startQueued(step);
  } else if (timer !== 'rewrite')
    startTask(step, { handler: timer.slice('every '.length), payload: undefined, timeout: Infinity }, null, true);
  else if (state.writing !== null) out.persist('log', state.writing.record);
}

/** Handles the member's calls to itself and to its parts, which can cause further calls, and sends the answers. */
function settle(step: Step): void {
  const { state, out, outbox, answers } = step;
  const { self } = state;
  for (let turns = 0; outbox.has(self) || answers.length > 0 || step.deferred !== undefined;) {
    const { deferred } = step;
    step.deferred = undefined;
    if (deferred !== undefined) for (const run of deferred) run();
    const own = outbox.get(self);
    outbox.delete(self);
    if (own !== undefined) onCalls(step, self, callsTo(state, self, own, true));
    if (!release(step, answers.splice(0))) continue;
    if (++turns <= TURNS_MAX) startQueued(step);
    else out.send(self, 'start-queued');
  }
}

/** Returns whether it has queued generators. */
function release(step: Step, items: Held): boolean {
  let hasCauses = false;
  for (const held of items) {
    if (held.to === null) {
      for (const cause of held.causes) addCausedTask(step, cause);
      hasCauses = true;
    } else if (held.to === step.state.self) onAnswers(step, held.to, held.message);
    else
      for (const page of pagesOf(held.message.answers, ({ reply }) => reply))
        step.out.send(held.to, { ...held.message, answers: page });
  }
  return hasCauses;
}

/** Ends a step: sends its calls, and stores its writes. */
function flush(step: Step): void {
  const { state, out, outbox } = step;
  settle(step);
  for (const [to, calls] of outbox) {
    const pages = pagesOf(calls, ({ payload }) => payload);
    for (const page of pages) out.send(to, callsTo(state, to, page, page === pages.at(-1)));
  }
  if (state.writing === null && state.open.writes.length > 0) write(step);
  if (state.isTicking || !needsPeriods(state)) return;
  state.isTicking = true;
  out.setTimer('retransmit', state.period);
}

/** Only the last page has `oldest`, which would make the member drop the one-way calls of later pages. */
function callsTo(state: MemberState, to: NodeId, calls: readonly Call[], isLast: boolean): Calls {
  return { kind: 'calls', incarnation: state.incarnation, oldest: isLast ? oldestCallTo(state, to) : 0, calls };
}
