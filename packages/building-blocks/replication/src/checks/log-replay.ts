/** Connects the replay check and the restore check to a member of Raft or Paxos. */
import type { Context } from '@troupe/actors';
import type { Companion } from '@troupe/actors/internal';
import type { OpenStore } from '@troupe/service-kit/internal';
import type { MachineCommand, MachineResult, RunningMachine } from '@troupe/state-machine';
import { hooksOf } from '@troupe/state-machine/internal';
import { type MemberState, memberMachine } from '../member-machine.ts';
import type { AnyMachine, CheckRequest, FallbackUse } from './check-messages.ts';
import { codeOf, ReplayCheck } from './replay-check.ts';
import { RestoreCheck } from './restore-check.ts';

type State = MemberState<unknown, unknown>;

interface Setup {
  readonly ctx: Context;
  readonly store: OpenStore;
  readonly machine: AnyMachine;
  readonly running: RunningMachine;
  readonly hasReplayed: () => boolean;
}

export function withReplayCheck(companion: Companion, { ctx, store, machine, running, hasReplayed }: Setup): Companion {
  const current = (): State => running.state?.() as State;
  const restoreCheck = new RestoreCheck<State>(ctx, store, {
    machine,
    current,
    userState: ({ inner: sessions }) => hooksOf(machine).userState?.(sessions.inner) ?? sessions.inner,
    snapshot: () => running.copy().state,
    restore: (data) => memberMachine(machine, {}).restore(data),
    replace: ({ inner }) => Object.assign(current(), { inner }),
  });
  const replay = new ReplayCheck(ctx, store, { code: codeOf(machine), hasReplayed, restoreCheck });

  let hasFailed = false;
  /** The commands of a Paxos slot share an index, so a position ends only with its batch or at the next index. */
  const settleBefore = (index: number): void => {
    if (index <= (replay.fallbackPosition ?? Infinity)) return;
    current().replay = undefined;
    if (current().index === replay.fallbackPosition) replay.settleFallback(hasFailed);
  };
  const applyInReplay: State['replay'] = (index, apply) => {
    settleBefore(index);
    if (current().replay === undefined) return apply();
    try {
      return apply();
    } catch {
      // Edited code need not accept the commands from before a clean stop.
      hasFailed = true;
      return [];
    }
  };
  const watchReplay = (): void => {
    if (replay.fallbackPosition !== undefined) current().replay = applyInReplay;
  };
  watchReplay();

  running.onResults = (commands, results) => {
    settleBefore(current().index + 1);
    let first = 0;
    for (const [at, { index }] of commands.entries())
      if (commands[at + 1]?.index !== index) replay.onResult(index, results.slice(first, (first = at + 1)));
  };
  return {
    answer(request: CheckRequest | undefined) {
      if (request?.kind !== 'fallback-use') return companion.answer(request) ?? replay.answer(request);
      const isPending = current().replay !== undefined;
      const position = isPending ? restoreCheck.pending : restoreCheck.usedAt;
      return { kind: request.kind, position, isPending } satisfies FallbackUse;
    },
    onApplied(command: MachineCommand, result: MachineResult) {
      companion.onApplied(command, result);
      if (result.kind === 'snapshot' && result.data !== null) restoreCheck.snapshotBytes = result.data.length;
      if (command.kind === 'snapshot' && !command.goesOn) replay.onSnapshot();
      if (command.kind !== 'restore') return;
      restoreCheck.snapshotBytes = command.data.length;
      replay.onRestored(current().index);
      watchReplay();
    },
    stop() {
      companion.stop();
      replay.stop();
    },
  };
}
