/**
 * The machine as its members run it: the user's within client sessions, with what a handle asks besides. The commands of a
 * session come in blocks, and the results of one are a list, which goes back as a block too. A query that throws is answered as failed, so that one bad question does not end the
 * member that it reaches.
 */
import { move } from '@troupe/codec';
import type { Ticks } from '@troupe/protocol';
import {
  type LogIndex,
  plainSize,
  type RaftResult,
  type RunningMachine,
  type SessionCommand,
  type SessionOptions,
  type SessionResult,
  type Sessions,
  type StateMachine,
  snapshotsAround,
  withSessions,
} from '@troupe/raft';
import { type Block, BlockReader, BlockWriter, isBlock, type TakeValue } from '@troupe/replication';

export type MemberQuery<Query> =
  /** `mayWait`: whoever asks it asks again where it is put off. */
  | { readonly kind: 'ask'; readonly query: Query; readonly mayWait?: boolean }
  /** All that the machine is, for a backup. */
  | { readonly kind: 'copy' };

export type MemberAnswer<Answer> =
  | { readonly kind: 'answer'; readonly answer: Answer }
  | { readonly kind: 'failed'; readonly message: string }
  /** Enough was answered at once: it has not been asked. */
  | { readonly kind: 'put-off' }
  | { readonly kind: 'copy'; readonly index: LogIndex; readonly time: Ticks; readonly data: ArrayBuffer };

interface MemberState<State, Result> {
  readonly inner: Sessions<State, Result>;
  /** Of the last command. */
  index: LogIndex;
  time: Ticks;
}

const FORMAT = 'member 1';

/**
 * A block of commands of one session, behind its id and `answeredBelow`, each with how far its sequence is from that; or what
 * opens, keeps or closes a session.
 */
export type MemberCommand<Command> = Block | SessionCommand<Command>;
export type MemberResult<Result> = readonly SessionResult<Result>[] | SessionResult<Result>;
/** On its way to whoever waits for it. A `Float64Array` is of commands that are all done, and gave numbers. */
export type SentResult = Block | Float64Array | MemberResult<unknown>;

export type MemberMachine<State, Command, Query, Result, Answer> = StateMachine<
  MemberState<State, Result>,
  MemberCommand<Command>,
  MemberQuery<Query>,
  MemberResult<Result>,
  MemberAnswer<Answer>
>;

export function memberMachine<State, Command, Query, Result, Answer>(
  machine: StateMachine<State, Command, Query, Result, Answer>,
  sessions: Partial<SessionOptions>,
): MemberMachine<State, Command, Query, Result, Answer> {
  const inner = withSessions(machine, sessions);
  const blocks = new BlockReader();
  const snapshots = snapshotsAround(
    inner,
    FORMAT,
    ({ inner: state, index, time }: MemberState<State, Result>) => [[index, time], state] as const,
    ([index, time], state) => ({ inner: state, index, time }),
  );
  return {
    create: () => ({ inner: inner.create(), index: 0 as LogIndex, time: 0 as Ticks }),
    apply(state, command, at) {
      state.index = at.index;
      state.time = at.time;
      if (!isBlock(command)) return inner.apply(state.inner, command, at);
      const results: SessionResult<Result>[] = [];
      const isWhole = blocks.each(command, (session, answeredBelow) => {
        const applied = inner.commandsOf(state.inner, session, answeredBelow, at);
        return (number, each) => results.push(applied(answeredBelow + number, each as Command));
      });
      // What stands in the log was put there by anyone.
      if (!isWhole) results.push(inner.apply(state.inner, undefined as never, at));
      return results;
    },
    query(state, query) {
      try {
        if (query.kind === 'copy') {
          const { buffer } = snapshots.snapshot(state);
          // Moved: a store that is full is more than a message may hold.
          return { kind: 'copy', index: state.index, time: state.time, data: move(buffer as ArrayBuffer) };
        }
        return { kind: 'answer', answer: inner.query(state.inner, query.query) };
      } catch (error) {
        return { kind: 'failed', message: error instanceof Error ? error.message : String(error) };
      }
    },
    ...snapshots,
  };
}

/** Once the answers of one step have so many, queries are put off. @units bytes */
const ANSWERS_BYTES_MAX = 1 << 20;

/**
 * 1. Hundreds ask for a megabyte each; 2. the leader copies and sends all of that at once, and falls silent; 3. the next one is asked the
 * same. An answer that is no plain data is not measured.
 */
export function answerSome(run: RunningMachine, queries: readonly unknown[]): RaftResult {
  let bytes = 0;
  const answers = queries.map((query) => {
    if (bytes >= ANSWERS_BYTES_MAX && (query as { mayWait?: unknown } | null)?.mayWait === true)
      return { kind: 'put-off' };
    const [answer] = (run({ kind: 'query', queries: [query] }) as Extract<RaftResult, { kind: 'answered' }>).answers;
    bytes += sizeOf(answer);
    return answer;
  });
  return { kind: 'answered', answers };
}

function sizeOf(answer: unknown): number {
  try {
    return plainSize(answer, ANSWERS_BYTES_MAX) ?? 0;
  } catch {
    // A getter that throws: whoever sends it says so.
    return 0;
  }
}

const DONE = 1;
const OTHER = 0;
/** Fewer go as they are: memory of its own, on each side, costs more than they do. */
const BLOCK_RESULTS_MIN = 4;
const RESULTS_BYTES_MAX = 1 << 26;

/** Has the results of a block go as a block: whoever passes it on need not look at each. */
export function resultSender(): (result: unknown) => SentResult {
  const blocks = new BlockWriter('result', RESULTS_BYTES_MAX);
  return (result) => {
    if (!Array.isArray(result) || result.length < BLOCK_RESULTS_MIN) return result as SentResult;
    const numbers = numbersOf(result);
    if (numbers !== undefined) return numbers;
    blocks.begin(0, 0);
    try {
      for (const each of result as readonly SessionResult<unknown>[])
        if (!(each.kind === 'done' ? blocks.add(DONE, each.result) : blocks.add(OTHER, each))) return result;
    } catch {
      // One that is no data: whoever sends it says so, and to whom.
      return result;
    }
    return blocks.taken();
  };
}

function numbersOf(results: readonly SessionResult<unknown>[]): Float64Array | undefined {
  if (!isNumber(results[0] as SessionResult<unknown>)) return undefined;
  const numbers = new Float64Array(results.length);
  for (let at = 0; at < results.length; at++) {
    const each = results[at] as SessionResult<unknown>;
    if (!isNumber(each)) return undefined;
    numbers[at] = each.result;
  }
  return numbers;
}

type DoneNumber = Extract<SessionResult<number>, { kind: 'done' }>;
const isNumber = (each: SessionResult<unknown>): each is DoneNumber =>
  each.kind === 'done' && typeof each.result === 'number';

/** A number is of a command that is done, and gave it. */
export type ReceivedResult = SessionResult<unknown> | number;

/** What blocks of commands gave, as one list. */
export function resultReceiver(): (sent: readonly (SentResult | undefined)[]) => ArrayLike<ReceivedResult> {
  const blocks = new BlockReader();
  return (sent) => {
    if (sent.length === 1 && sent[0] instanceof Float64Array) return sent[0];
    const results: ReceivedResult[] = [];
    const take: TakeValue = (kind, value) => {
      results.push(kind === DONE ? { kind: 'done', result: value } : (value as SessionResult<unknown>));
    };
    for (const each of sent) {
      if (isBlock(each)) blocks.each(each, () => take);
      else if (each instanceof Float64Array || Array.isArray(each)) for (const result of each) results.push(result);
      else if (each !== undefined) results.push(each as SessionResult<unknown>);
    }
    return results;
  };
}
