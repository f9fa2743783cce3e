/** Wraps a state machine in a definition that every thread can load. */
import { type CoreDefinition, defineCore, mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { assertOption, isTroupeError, type Ticks } from '@troupe/protocol';
import { answerWithinLimit, memberMachine, resultSender } from '@troupe/replication';
import type { OpenVolume } from '@troupe/service-kit';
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
} from '../index.ts';
import { raftError } from './errors.ts';
import { type RaftMember, raftMember } from './member.ts';
import { diskStorage } from './store/disk-storage.ts';
import { COMMAND_BYTES_MAX } from './store/raft-store.ts';

/** The settings of `defineRaft`. */
export interface RaftSettings {
  /**
   * The length of one tick.
   *
   * @default 1
   */
  readonly tickMilliseconds: number;
  /** The options of the Raft core, which are the same for all members. */
  readonly raft: Omit<RaftOptions, 'self' | 'nodes' | 'cluster' | 'joinedAfter'>;
  /** The limits of client sessions. */
  readonly sessions: Partial<SessionOptions>;
  /**
   * Opens the members' volumes.
   *
   * @default `openVolume` of `@troupe/storage`, which uses LMDB
   */
  readonly openVolume: OpenVolume;
}

/** The default `thriftyTicks` on disk. The members of one process share CPU cores, and usually a disk. */
const THRIFTY_MILLISECONDS = 10;

declare const types: unique symbol;

/** A replicated state machine, as returned by `defineRaft`. */
export interface RaftDefinition<Command, Query, Result, Answer> {
  readonly name: string;
  readonly core: CoreDefinition<RaftMember>;
  readonly settings: Pick<RaftSettings, 'tickMilliseconds'> & Partial<RaftSettings>;
  /** Identifies the machine and every setting that its results depend on. */
  readonly version: string;
  readonly commandBytesMax: number;
  /** How long a client session may be idle. @units milliseconds */
  readonly sessionLifetime: number;
  /** The `thriftyTicks` of a cluster on disk, unless the settings give a value. */
  readonly thriftyTicksOnDisk: Ticks;
  readonly [types]?: (command: Command, query: Query, result: Result) => Answer;
}

/**
 * Defines a replicated state machine. Export the result from the top level of a module: code cannot be sent between
 * threads, so each member's thread imports that module.
 *
 * @throws TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE, TROUPE_OPTION_INVALID, TROUPE_CORE_OPTIONS
 * @example
 * ```ts
 * export const Store = defineRaft(import.meta, 'Store', keyValue());
 * ```
 */
export function defineRaft<State, Command, Query, Result, Answer>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  machine: StateMachine<State, Command, Query, Result, Answer>,
  settings: Partial<RaftSettings> = {},
): RaftDefinition<Command, Query, Result, Answer> {
  mustBeObject('the machine of defineRaft', machine);
  // Check now, because some methods are first called only when the log is long.
  for (const method of ['create', 'apply', 'query', 'snapshot', 'restore'] as const)
    if (typeof machine[method] !== 'function') throw optionInvalid(`machine.${method}`, 'a function', machine[method]);
  mustBeObject('the settings of defineRaft', settings);
  mustHaveOnly('defineRaft', settings, ['tickMilliseconds', 'raft', 'sessions', 'openVolume']);
  const { tickMilliseconds = 1, raft = {}, sessions = {}, openVolume } = settings;
  mustHaveOnly('defineRaft.raft', raft, Object.keys(RAFT_DEFAULTS));
  mustHaveOnly('defineRaft.sessions', sessions, Object.keys(SESSION_DEFAULTS));
  const { commandBytesMax = RAFT_DEFAULTS.commandBytesMax, heartbeatTicks = RAFT_DEFAULTS.heartbeatTicks } = raft;
  // Every member would retry a command that is too large for its disk forever.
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
    storage: ({ options: { place, machine } }, { disk }) =>
      place === null ? undefined : diskStorage(place, openVolume, machine, disk),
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
