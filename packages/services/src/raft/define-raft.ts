/**
 * A replicated machine as a definition that every thread can load: `defineRaft(import.meta, 'Store', keyValue())`, exported
 * from the top level of a module, since a machine is code and code can't cross threads.
 */
import { type CoreDefinition, defineCore, mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { assertOption, isTroupeError, type Ticks } from '@troupe/protocol';
import {
  type MachineCopy,
  machineOf,
  RAFT_DEFAULTS,
  type RaftCommand,
  type RaftOptions,
  type RaftRequest,
  type RaftResult,
  type RunningMachine,
  SESSION_DEFAULTS,
  type SessionOptions,
  type StateMachine,
} from '@troupe/raft';
import { answerWithinLimit, memberMachine, type OpenVolume, resultSender } from '@troupe/replication';
import { raftError } from './errors.ts';
import { type RaftMember, raftMember } from './member.ts';
import { diskStorage } from './store/disk-storage.ts';
import { COMMAND_BYTES_MAX } from './store/raft-store.ts';

export interface RaftSettings {
  /** How long a tick lasts. Default 1. */
  readonly tickMilliseconds: number;
  /** Options of the core, the same at all members. */
  readonly raft: Omit<RaftOptions, 'self' | 'nodes' | 'cluster' | 'joinedAfter'>;
  readonly sessions: Partial<SessionOptions>;
  /** What opens the members' volumes. Default: `openVolume` of `@troupe/storage`, which is LMDB. */
  readonly openVolume: OpenVolume;
}

/** Members of one process share its processors, and mostly a disk: see `thriftyTicks`. */
const THRIFTY_MILLISECONDS = 10;

declare const types: unique symbol;

export interface RaftDefinition<Command, Query, Result, Answer> {
  readonly name: string;
  readonly core: CoreDefinition<RaftMember>;
  readonly settings: Pick<RaftSettings, 'tickMilliseconds'> & Partial<RaftSettings>;
  /** Of the machine, with all that its results hang on. */
  readonly version: string;
  readonly commandBytesMax: number;
  /** How long a client session may be silent. @units milliseconds */
  readonly sessionLifetime: number;
  /** Where its settings name none. */
  readonly thriftyTicksOnDisk: Ticks;
  readonly [types]?: (command: Command, query: Query, result: Result) => Answer;
}

/** @throws TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE, TROUPE_OPTION_INVALID, TROUPE_CORE_OPTIONS */
export function defineRaft<State, Command, Query, Result, Answer>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  machine: StateMachine<State, Command, Query, Result, Answer>,
  settings: Partial<RaftSettings> = {},
): RaftDefinition<Command, Query, Result, Answer> {
  mustBeObject('the machine of defineRaft', machine);
  // Some are first called once the log is long.
  for (const method of ['create', 'apply', 'query', 'snapshot', 'restore'] as const)
    if (typeof machine[method] !== 'function') throw optionInvalid(`machine.${method}`, 'a function', machine[method]);
  mustBeObject('the settings of defineRaft', settings);
  mustHaveOnly('defineRaft', settings, ['tickMilliseconds', 'raft', 'sessions', 'openVolume']);
  const { tickMilliseconds = 1, raft = {}, sessions = {}, openVolume } = settings;
  mustHaveOnly('defineRaft.raft', raft, Object.keys(RAFT_DEFAULTS));
  mustHaveOnly('defineRaft.sessions', sessions, Object.keys(SESSION_DEFAULTS));
  const { commandBytesMax = RAFT_DEFAULTS.commandBytesMax, heartbeatTicks = RAFT_DEFAULTS.heartbeatTicks } = raft;
  // One that no disk takes would be tried again and again, by every member.
  assertOption(
    commandBytesMax <= COMMAND_BYTES_MAX,
    `settings.raft.commandBytesMax to be at most ${COMMAND_BYTES_MAX}`,
    commandBytesMax,
  );
  const replicated = memberMachine(machine, sessions);
  const sent = resultSender();
  const core = defineCore(meta, name, raftMember, {
    tickMilliseconds,
    startsAlone: true,
    memberEnded: (member): RaftRequest => ({ kind: 'member-ended', member }),
    storage: ({ options: { place, machine } }) =>
      place === null ? undefined : diskStorage(place, openVolume, machine),
    machine: {
      create: () => machineOf(replicated),
      snapshot: (run: RunningMachine) => run.copy(),
      restore: (copy: MachineCopy) => machineOf(replicated, copy),
      apply(run: RunningMachine, command, isAwaited): RaftResult {
        if (command.kind === 'query') return answerQueries(run, command.queries);
        const result = command.kind === 'apply' ? applyCommands(run, command) : run(command);
        return isAwaited && result.kind === 'applied' ? { ...result, results: result.results.map(sent) } : result;
      },
      applyInTurns: (run: RunningMachine, command) =>
        command.kind === 'restore' ? run.restore(command.data) : undefined,
    },
  });
  const all = { ...SESSION_DEFAULTS, ...sessions };
  return {
    name,
    core,
    version: `${name}: ${machine.version ?? 'of no version'}, sessions ${JSON.stringify(all)}`,
    settings: { ...settings, tickMilliseconds },
    commandBytesMax,
    sessionLifetime: all.lifetimeTicks * tickMilliseconds,
    thriftyTicksOnDisk: Math.min(Math.floor(THRIFTY_MILLISECONDS / tickMilliseconds), heartbeatTicks) as Ticks,
  };
}

/** The state may be half changed after a throw, so the member must crash. The code tells clients that a retry will not help. */
function applyCommands(run: RunningMachine, command: RaftCommand): RaftResult {
  try {
    return run(command);
  } catch (error) {
    if (isTroupeError(error, 'TROUPE_REFUSED')) throw error;
    const message = `The machine's apply threw: ${error instanceof Error ? error.message : String(error)}. The command is in the log, so members crash on it until apply is fixed. Report a failed command in its result instead.`;
    throw raftError('TROUPE_RAFT_APPLY_FAILED', message, {}, error);
  }
}

function answerQueries(run: RunningMachine, queries: readonly unknown[]): RaftResult {
  const answerOne = (query: unknown): unknown =>
    (run({ kind: 'query', queries: [query] }) as Extract<RaftResult, { kind: 'answered' }>).answers[0];
  return { kind: 'answered', answers: answerWithinLimit(queries, answerOne) };
}
