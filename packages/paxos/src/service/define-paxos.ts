import { type CoreDefinition, defineCore, mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { Core } from '@troupe/protocol';
import { type MachineCopy, machineOf, type RaftCommand, type RunningMachine } from '@troupe/raft';
import { answerWithinLimit, memberMachine, type ProposerOptions, resultSender } from '@troupe/replication';
import { SESSION_DEFAULTS, type SessionOptions, type StateMachine } from '@troupe/state-machine';
import { multiPaxos, PAXOS_DEFAULTS, type PaxosLimits, type PaxosResult } from '../index.ts';
import { paxosError } from './errors.ts';
import { memberStorage, type PaxosMember } from './member-storage.ts';

/** The settings of `definePaxos`. */
export interface PaxosDefinitionSettings {
  /** Timeouts and limits. A tick is one millisecond. @default PAXOS_DEFAULTS */
  readonly paxos?: { readonly [Name in keyof PaxosLimits]?: number };
  /** The limits of client sessions. */
  readonly sessions?: Partial<SessionOptions>;
}

declare const types: unique symbol;

/** A state machine that `start` can replicate with Multi-Paxos. */
export interface PaxosDefinition<Command, Query, Result, Answer> {
  /** The name given to `definePaxos`, and the default name of the group. */
  readonly name: string;
  /** The actor that runs one member. */
  readonly core: CoreDefinition<PaxosMember>;
  /** Identifies the machine and every setting that its results depend on. */
  readonly version: string;
  readonly limits: PaxosLimits;
  readonly client: ProposerOptions;
  readonly [types]?: (command: Command, query: Query, result: Result) => Answer;
}

/**
 * Defines a replicated state machine. Export the result from the top level of a module, so that every thread can load
 * it. The machine has the same interface as for `defineRaft`.
 *
 * @throws TROUPE_OPTION_INVALID, TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE, TROUPE_CORE_OPTIONS
 * @example
 * ```ts
 * import { definePaxos, keyValue } from 'troupe/paxos';
 *
 * export const Store = definePaxos(import.meta, 'Store', keyValue());
 * ```
 */
export function definePaxos<State, Command, Query, Result, Answer>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  machine: StateMachine<State, Command, Query, Result, Answer>,
  settings: PaxosDefinitionSettings = {},
): PaxosDefinition<Command, Query, Result, Answer> {
  mustBeObject('the machine of definePaxos', machine);
  for (const method of ['create', 'apply', 'query', 'snapshot', 'restore'] as const)
    if (typeof machine[method] !== 'function') throw optionInvalid(`machine.${method}`, 'a function', machine[method]);
  mustBeObject('the settings of definePaxos', settings);
  mustHaveOnly('definePaxos', settings, ['paxos', 'sessions']);
  mustHaveOnly('definePaxos.paxos', settings.paxos ?? {}, Object.keys(PAXOS_DEFAULTS));
  mustHaveOnly('definePaxos.sessions', settings.sessions ?? {}, Object.keys(SESSION_DEFAULTS));
  const limits = { ...PAXOS_DEFAULTS, ...settings.paxos } as PaxosLimits;
  const sessions = { ...SESSION_DEFAULTS, ...settings.sessions };
  const version = `${name}: ${machine.version ?? 'no version'}, sessions ${JSON.stringify(sessions)}`;
  const replicated = memberMachine(machine, sessions);
  const encode = resultSender();
  const core = defineCore(meta, name, multiPaxos as Core<PaxosMember>, {
    startsAlone: true,
    storage: ({ options }) => memberStorage(options, version),
    machine: {
      create: () => machineOf(replicated),
      snapshot: (run: RunningMachine) => run.copy(),
      restore: (copy: MachineCopy) => machineOf(replicated, copy),
      apply(run: RunningMachine, command, isAwaited): PaxosResult {
        if (command.kind === 'query') return { kind: 'answered', answers: answer(run, command.queries) };
        const result = command.kind === 'apply' ? apply(run, command) : run(command);
        return isAwaited && result.kind === 'applied' ? { ...result, results: result.results.map(encode) } : result;
      },
      applyInTurns: (run: RunningMachine, command) =>
        command.kind === 'restore' ? run.restore(command.data) : undefined,
    },
  });
  const client = { commandBytesMax: limits.commandBytesMax, sessionLifetime: sessions.lifetimeTicks };
  return { name, core, version, limits, client };
}

function apply(run: RunningMachine, command: RaftCommand): PaxosResult {
  try {
    return run(command);
  } catch (cause) {
    const message = `The machine's apply threw: ${String(cause)}. The command is in the log, so members crash on it until apply is fixed. Report a failed command in its result instead.`;
    throw paxosError('TROUPE_PAXOS_MACHINE_FAILED', message, {}, cause);
  }
}

function answer(run: RunningMachine, queries: readonly unknown[]): unknown[] {
  return answerWithinLimit(queries, (query) => {
    const result = run({ kind: 'query', queries: [query] });
    return result.kind === 'answered' ? result.answers[0] : undefined;
  });
}
