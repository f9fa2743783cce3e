/**
 * Client sessions around a state machine. A retried command is applied once, and gets the same result each time.
 *
 * A client opens a session and numbers its commands. Each command also acknowledges earlier results, which are then
 * dropped. Sessions expire by log time, so all replicas drop them at the same command: those idle for longer than
 * `lifetimeTicks`, and the least recently used one beyond `sessionsMax`. A command of an expired session is rejected,
 * and it is then unknown whether an earlier copy was applied.
 *
 * @paper Ongaro's thesis §6.3
 */
import { assertOption, type Ticks, ticks } from '@troupe/protocol';
import { applyOf, immutableResultsOf } from '../machine-hooks.ts';
import { trustMethods } from '../pages/paged-snapshots.ts';
import { plainSize } from '../plain/plain-data.ts';
import type { Applying, StateMachine } from '../state-machine.ts';
import { keptCopy, keptForm } from '../values/message-rule.ts';
import { MALFORMED_RESULT, Replies, type Reply, type Session } from './replies.ts';
import { sessionSnapshots } from './session-snapshots.ts';

/** A command of a machine wrapped by `withSessions`. */
export type SessionCommand<Command> =
  | { readonly kind: 'open-session' }
  /** Keeps an idle session alive. `answeredBelow` lets the machine drop its last results. */
  | { readonly kind: 'keep-session'; readonly session: number; readonly answeredBelow?: number }
  | { readonly kind: 'close-session'; readonly session: number }
  | {
      readonly kind: 'session-command';
      readonly session: number;
      /** The command's number in its session, starting at 0. */
      readonly sequence: number;
      /** The client has received the results of all commands below this number. */
      readonly answeredBelow: number;
      readonly command: Command;
    };

/** The result of a `SessionCommand`. */
export type SessionResult<Result> =
  | { readonly kind: 'session-opened'; readonly session: number }
  | { readonly kind: 'session-kept' }
  /** Also returned if the session did not exist. */
  | { readonly kind: 'session-closed' }
  | { readonly kind: 'done'; readonly result: Result }
  | { readonly kind: 'session-refused'; readonly reason: SessionRefusal };

/** Why a session command has no result. */
export type SessionRefusal =
  | 'session-expired'
  /** A duplicate of a command whose result the client has already acknowledged. */
  | 'answered-before'
  /** The command was not applied. Send it again when earlier commands have been answered. */
  | 'too-many-unanswered'
  | 'malformed-command'
  /** The command was applied, but its result cannot be stored. */
  | 'malformed-result';

/** The limits of client sessions. `SESSION_DEFAULTS` has the default values. */
export interface SessionOptions {
  /** How long a session may be idle, in log time. @default 60000 */
  readonly lifetimeTicks: Ticks;
  /** The most open sessions. Opening another drops the least recently used one. @default 1024 */
  readonly sessionsMax: number;
  /** The most unacknowledged results per session. A further command is rejected and not applied. */
  readonly repliesMax: number;
}

/** The default values of `SessionOptions`. */
export const SESSION_DEFAULTS = {
  lifetimeTicks: ticks(60_000),
  sessionsMax: 1_024,
  repliesMax: 16_384,
} as const satisfies SessionOptions;

/** The state of a machine wrapped by `withSessions`. */
export interface Sessions<State, Result> {
  inner: State;
  /** The sessions, least recently used first. A session's id is the index of the entry that opened it. */
  readonly sessions: Map<number, Session<Result>>;
  /** The log time at which idle sessions were last dropped. */
  time: Ticks;
}

/** @internal */
export interface SessionMachine<State, Command, Query, Result, Answer>
  extends StateMachine<Sessions<State, Result>, SessionCommand<Command>, Query, SessionResult<Result>, Answer> {
  /**
   * Returns a function that applies several commands of one session, each as `apply` would a `session-command`. The
   * session is looked up only once.
   *
   * @param awaitedBelow keeps the commands in order. They are rejected until the session has reached this sequence number.
   * The client has given up on the numbers that they skip from there, and a late copy of such a command is rejected.
   */
  commandsOf(
    state: Sessions<State, Result>,
    session: number,
    answeredBelow: number,
    at: Applying,
    awaitedBelow?: number,
  ): (sequence: number, command: Command) => SessionResult<Result>;
}

/**
 * Wraps a machine with client sessions, so that each command is applied at most once.
 *
 * @throws TROUPE_CORE_OPTIONS if an option is not a positive integer
 */
export function withSessions<State, Command, Query, Result, Answer>(
  machine: StateMachine<State, Command, Query, Result, Answer>,
  options: Partial<SessionOptions> = {},
): SessionMachine<State, Command, Query, Result, Answer> {
  return sessionMachine(machine, options, false);
}

/**
 * Like `withSessions`.
 *
 * @param mayShare whether a result may share values with the state. The caller must then never mutate a result.
 */
export function sessionMachine<State, Command, Query, Result, Answer>(
  machine: StateMachine<State, Command, Query, Result, Answer>,
  options: Partial<SessionOptions>,
  mayShare: boolean,
): SessionMachine<State, Command, Query, Result, Answer> {
  const { lifetimeTicks, sessionsMax, repliesMax } = { ...SESSION_DEFAULTS, ...options };
  for (const [name, bound] of Object.entries({ lifetimeTicks, sessionsMax, repliesMax }))
    assertOption(Number.isSafeInteger(bound) && bound > 0, `${name} to be a positive integer`, bound);
  const applyInner = applyOf(machine);
  const immutableResults = immutableResultsOf(machine);

  return trustMethods({
    create: () => ({ inner: machine.create(), sessions: new Map(), time: 0 as Ticks }),
    apply(state, command, at) {
      passTime(state, at.time);
      if (!isWellFormed(command)) return refused('malformed-command');
      const { sessions } = state;
      switch (command.kind) {
        case 'open-session':
          if (sessions.size >= sessionsMax) sessions.delete(sessions.keys().next().value as number);
          sessions.set(at.index, { activeAt: at.time, replies: new Replies() });
          return { kind: 'session-opened', session: at.index };
        case 'keep-session':
          return enter(sessions, command.session, command.answeredBelow ?? 0, at.time)
            ? { kind: 'session-kept' }
            : refused('session-expired');
        case 'close-session':
          sessions.delete(command.session);
          return { kind: 'session-closed' };
        case 'session-command': {
          const session = enter(sessions, command.session, command.answeredBelow, at.time);
          return applyOnce(state, session, command.sequence, command.command, at);
        }
      }
    },
    commandsOf(state, id, answeredBelow, at, awaitedBelow) {
      passTime(state, at.time);
      if (!isNatural(id) || !isNatural(answeredBelow)) return () => refused('malformed-command');
      const session = enter(state.sessions, id, answeredBelow, at.time);
      const from = firstInOrder(session, awaitedBelow);
      return (sequence, command) =>
        isNatural(sequence) ? applyOnce(state, session, sequence, command, at, from) : refused('malformed-command');
    },
    query: (state, query) => notAwaited(machine.query(state.inner, query)),
    ...sessionSnapshots<State, Result>(machine, () => (mayShare ? immutableResults()?.deduplicator() : undefined)),
  });

  function passTime(state: Sessions<State, Result>, time: Ticks): void {
    if (time <= state.time) return;
    state.time = time;
    expire(state.sessions, time, lifetimeTicks);
  }

  /** @param from the lowest sequence number that may be applied now */
  function applyOnce(
    state: Sessions<State, Result>,
    session: Session<Result> | undefined,
    sequence: number,
    command: Command,
    at: Applying,
    from = 0,
  ): SessionResult<Result> {
    if (session === undefined) return refused('session-expired');
    const { replies } = session;
    if (sequence < replies.answeredBelow) return refused('answered-before');
    const known = replies.get(sequence);
    if (known !== undefined) return known;
    if (sequence < from || sequence - replies.answeredBelow >= repliesMax) return refused('too-many-unanswered');
    const result = applyInner(state.inner, command, at);
    const reply = replyWith(result);
    replies.set(sequence, reply);
    return reply;
  }

  function replyWith(result: Result): Reply<Result> {
    const immutable = immutableResults();
    if (immutable?.isFlat(result)) return { kind: 'done', result };
    if (immutable === undefined || !mayShare) return replyWithCopy(result);
    const kept = keptForm(result, false) as Result;
    // A stored value may be nested too deeply to be part of a result.
    return plainSize(kept) === null ? MALFORMED_RESULT : { kind: 'done', result: kept };
  }
}

function firstInOrder(session: Session<unknown> | undefined, awaitedBelow: number | undefined): number {
  if (session === undefined || awaitedBelow === undefined) return 0;
  const { next } = session.replies;
  return next >= awaitedBelow ? next : Number.POSITIVE_INFINITY;
}

/** Copies a result. It may refer to state that changes later, and a retry must get the original result. */
function replyWithCopy<Result>(result: Result): Reply<Result> {
  const copied = keptCopy(notAwaited(result));
  // Keeping a result that is not plain data would crash every replica at its next log snapshot, and after each restart.
  return copied === null ? MALFORMED_RESULT : { kind: 'done', result: copied.copy as Result };
}

/**
 * A promise from an async `apply` or `query` is rejected as not plain data. If it also rejects, the unhandled rejection
 * would end the thread of every replica, so it is swallowed.
 */
function notAwaited<T>(given: T): T {
  if (given instanceof Promise) given.catch(() => {});
  return given;
}

function expire(sessions: Map<number, { readonly activeAt: Ticks }>, time: Ticks, lifetime: Ticks): void {
  for (const [id, { activeAt }] of sessions) {
    if (activeAt + lifetime >= time) return;
    sessions.delete(id);
  }
}

/**
 * Marks a session as most recently used. Sessions with equal times keep their order, which is the same on all replicas.
 */
function touch<S extends { activeAt: Ticks }>(sessions: Map<number, S>, id: number, time: Ticks): S | undefined {
  const session = sessions.get(id);
  if (session === undefined || session.activeAt === time) return session;
  session.activeAt = time;
  sessions.delete(id);
  sessions.set(id, session);
  return session;
}

/** Looks up a session, marks it as used, and drops its acknowledged results. */
function enter<Result>(
  sessions: Map<number, Session<Result>>,
  id: number,
  answeredBelow: number,
  time: Ticks,
): Session<Result> | undefined {
  const session = touch(sessions, id, time);
  session?.replies.forget(answeredBelow);
  return session;
}

const isNatural = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;

/** Anything may have been proposed, so commands are validated. */
function isWellFormed(command: SessionCommand<unknown>): boolean {
  if (typeof command !== 'object' || command === null) return false;
  switch (command.kind) {
    case 'open-session':
      return true;
    case 'keep-session':
      return isNatural(command.session) && isNatural(command.answeredBelow ?? 0);
    case 'close-session':
      return isNatural(command.session);
    case 'session-command':
      return isNatural(command.session) && isNatural(command.sequence) && isNatural(command.answeredBelow);
    default:
      return false;
  }
}

function refused(reason: SessionRefusal): { readonly kind: 'session-refused'; readonly reason: SessionRefusal } {
  return { kind: 'session-refused', reason };
}
